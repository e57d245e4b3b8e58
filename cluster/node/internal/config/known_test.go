package config

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// notBuilt are directives that only special builds of 7.2 have, and why.
var notBuilt = map[string]string{
	"client-default-resp": "of builds that log requests for tests of reply schemas",
	"req-res-logfile":     "of builds that log requests for tests of reply schemas",
}

// testdata/directives-7.2.txt are the names and aliases in 7.2.5's config.c, hidden ones too.
func TestEveryDirectiveOf72IsKnown(t *testing.T) {
	text, err := os.ReadFile("testdata/directives-7.2.txt")
	require.NoError(t, err)
	names := strings.Fields(string(text))
	require.Len(t, names, 204)
	config := load(t)
	for _, name := range names {
		got := config.Get([][]byte{[]byte(name)})
		require.Equal(t, notBuilt[name] == "", len(got) == 1, name)
	}
	for _, lines := range [][]string{{"user alice on nopass +@all ~*"}, {"rename-command KEYS \"\""}, {"include " + conf(t, "maxclients 77")}} {
		_, err := Load([]string{conf(t, lines...)}, t.TempDir(), strings.NewReader(""))
		require.NoError(t, err, lines)
	}
	for _, refused := range []string{"loadmodule /x.so", "sentinel monitor a 127.0.0.1 1 1"} {
		_, err := Load([]string{conf(t, refused)}, t.TempDir(), strings.NewReader(""))
		require.Error(t, err, refused)
		require.NotContains(t, err.Error(), "Bad directive", "%s: the reason is told", refused)
	}
}
