package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseSeed(t *testing.T) {
	for entry, want := range map[string]string{
		"db.svc": "db.svc 0", "my_db:7000": "my_db 7000", "10.0.0.1:1": "10.0.0.1 1", "::1": "::1 0", "[::1]": "::1 0", "[::1]:7000": "::1 7000",
	} {
		host, port, err := ParseSeed(entry)
		require.NoError(t, err, entry)
		require.Equal(t, want, fmt.Sprint(host, " ", port))
	}
	for _, entry := range []string{"", ":7000", "a:0", "a:65536", "a:", "a,b", "a:1,b:2", "7000", "10.0.0.256", "0.0.0.0:7000", "redis://a"} {
		_, _, err := ParseSeed(entry)
		require.Error(t, err, entry)
	}
}
