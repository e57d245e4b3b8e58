//go:build integration

package recovery

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const functionNotFound = "-ERR Function not found"

func library(name, answer string) string {
	return fmt.Sprintf("#!lua name=%[1]s\nredis.register_function('%[1]s', function() return '%[2]s' end)", name, answer)
}

// checkLibrariesAfterRestart changes, deletes and adds a shared library after a backup. load must bring the first two back.
// added is the expected reply of the third.
func checkLibrariesAfterRestart(t *testing.T, added string, load func(c *proc.Cluster, addr, backup string)) {
	port := proc.FreePort(t)
	c, n := singleShard(t, "--appendonly", "yes", "--cluster-endpoint-port", fmt.Sprint(port))
	share := func(argv ...string) {
		replies := proc.Send(fmt.Sprint("127.0.0.1:", port), client.Options{Timeout: proc.Patience}, proc.Words("FUNCTION", argv))
		require.NoError(t, replies[0].Err())
	}
	share("LOAD", library("changed", "good"))
	share("LOAD", library("deleted", "good"))
	dir := t.TempDir()
	backUp(c, n, dir)
	share("LOAD", "REPLACE", library("changed", "bad"))
	share("DELETE", "deleted")
	share("LOAD", library("added", "bad"))

	load(c, n.Addr(), dir)
	n.Restart()
	c.AwaitReady()
	require.Equal(t, "good", n.MustRetry("FCALL", "changed", 0))
	require.Equal(t, "good", n.Do("FCALL", "deleted", 0))
	require.Equal(t, added, n.Do("FCALL", "added", 0))
}

func TestRestoredLibrariesSurviveARestart(t *testing.T) {
	t.Parallel()
	for flag, added := range map[string]string{"--flush": functionNotFound, "--replace": "bad"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			checkLibrariesAfterRestart(t, added, func(c *proc.Cluster, addr, backup string) { c.Tool("restore", addr, backup, flag, "--yes") })
		})
	}
}
