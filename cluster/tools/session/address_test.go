package session

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

func FuzzParseTarget(f *testing.F) {
	f.Add("", "p@ss:/?#%")
	f.Add("a:b", "redis://[::1")
	f.Fuzz(func(t *testing.T, user, password string) {
		got, err := ParseTarget("rediss://" + url.UserPassword(user, password).String() + "@[::1]/0")
		require.NoError(t, err)
		assert.Equal(t, Target{Addr: "[::1]:6379", User: user, Password: password, TLS: true}, got)
		if _, err := ParseTarget(user + "<secret>" + password); err != nil {
			assert.NotContains(t, err.Error(), "<secret>")
		}
	})
}

func TestFindNode(t *testing.T) {
	nodes := []nodelist.Node{{ID: "abcd01", Host: "::1", Port: 1}, {ID: "abcd11", Host: "127.0.0.1", Port: 2}, {ID: "ffff00", Host: "127.0.0.1", Port: 2}}
	for _, name := range []string{"abcd01", "ABCD0", "::1:1", "[::1]:1", "redis://u:p@[::1]:1"} {
		n, err := FindNode(t.Context(), nodes, name)
		require.NoError(t, err, name)
		assert.Equal(t, "abcd01", n.ID)
	}
	for name, want := range map[string]string{"abcd": "ambiguous", "127.0.0.1:2": "ambiguous", "f": "too short", "": "too short", "0000": "no node"} {
		_, err := FindNode(t.Context(), nodes, name)
		assert.ErrorContains(t, err, want, name)
	}
}
