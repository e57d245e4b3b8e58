package slot

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsValue(t *testing.T) {
	id := strings.Repeat("a1Z2", 8)
	for word, want := range map[string]bool{"": true, "1700000000": true, id: true, id[1:]: false, id[1:] + ":": false, "key": false} {
		require.Equal(t, want, IsValue([]byte(word)), word)
	}
}
