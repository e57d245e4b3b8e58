//go:build integration

package recovery

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestCheckAOFRepairsWhatTheServerRefuses(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--appendonly", "yes", "--appendfsync", "always", "--save", "").Start()
	checkAOF := func(flags ...string) (string, error) {
		return proc.Run(append([]string{proc.Binary(), "check-aof", n.Path("appendonlydir")}, flags...)...)
	}
	for _, key := range []string{"first", "second", "third"} {
		n.Must("SET", key, "1")
	}
	_, err := checkAOF("--fix", "--yes")
	require.ErrorContains(t, err, "exit status 1", "the server is running")
	n.Stop()
	out, err := checkAOF()
	require.NoError(t, err, out)

	const file = "appendonlydir/appendonly.aof.1.incr.aof"
	n.WriteFile(file, strings.Replace(n.ReadFile(file), "second", "sekond", 1))
	require.NotZero(t, n.Launch().ExitCode())
	out, err = checkAOF()
	require.Error(t, err)
	require.Contains(t, out, "checksum mismatch")
	out, err = checkAOF("--fix", "--yes")
	require.NoError(t, err, out)
	require.Equal(t, []string{"first"}, n.Start().MustReply("KEYS", "*").Texts())
}
