package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func loadError(t *testing.T, line string) error {
	_, err := Load([]string{conf(t, line)}, t.TempDir(), nil)
	return err
}

func TestNoListTakesACommentAsItsWords(t *testing.T) {
	for _, d := range directives() {
		if d.flags&multi != 0 {
			require.ErrorContains(t, loadError(t, d.name+" a # comment"), "a comment must be on a line of its own", d.name)
		}
	}
	c := load(t, conf(t, `cluster-key-group tags "#" a#`, `audit-users '#' b`))
	require.Empty(t, c.Rewrite())
	require.Equal(t, []string{"tags # a#"}, load(t, c.File()).Now().ClusterKeyGroups.Lines())
}

func TestAMisspelledDirectiveGetsASuggestion(t *testing.T) {
	for name, want := range map[string]string{"maxmemroy": "maxmemory", "cluster_enabled": "cluster-enabled", "prot": "port", "inclde": "include"} {
		require.ErrorContains(t, loadError(t, name+" 1"), "Did you mean '"+want+"'?")
	}
	for _, line := range []string{"elephant 1", "x 1", "include a b"} {
		require.NotContains(t, loadError(t, line).Error(), "Did you mean")
	}
}

func TestAPasswordFileIsDecodedAsOtherFilesAre(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for _, contents := range []string{"\ufeffpw", "\xff\xfep\x00w\x00"} {
		require.NoError(t, os.WriteFile(path, []byte(contents), 0o600))
		require.Equal(t, "pw", load(t, conf(t, "requirepass-file "+path)).Now().RequirePass)
	}
	require.NoError(t, os.WriteFile(path, []byte("p\x00w\x00"), 0o600))
	require.ErrorContains(t, loadError(t, "requirepass-file "+path), "UTF-16 without a byte order mark")
}
