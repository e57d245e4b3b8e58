package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// syncedReplica returns a stopped replica whose AOF has the base of a full sync and then three increments of the key n. base is the
// path of that base, and later is an RDB file from after the second increment.
func syncedReplica(t *testing.T) (replica *proc.Node, base, later string) {
	proc.SkipIfShort(t, "starts servers")
	primary := proc.NewNode(t, "--repl-diskless-sync-delay", "0").Start()
	primary.Must("SET", "n", 0)
	replica = proc.NewNode(t, "--replicaof", "127.0.0.1", fmt.Sprint(primary.Port), "--appendonly", "yes", "--save", "").Start()
	replica.AwaitCaughtUp(primary)
	replica.AwaitOutput("is now the AOF base file")
	primary.Must("INCR", "n")
	primary.Must("INCR", "n")
	primary.Must("SAVE")
	later = primary.ReadFile("dump.rdb")
	primary.Must("INCR", "n")
	replica.AwaitCaughtUp(primary)
	replica.Stop()
	primary.Stop()
	bases, err := filepath.Glob(replica.Path("appendonlydir/*.base.rdb"))
	require.NoError(t, err)
	require.Len(t, bases, 1)
	return replica, bases[0], later
}

func TestOverwritingTheRDBFileLeavesTheAOFIntact(t *testing.T) {
	t.Parallel()
	replica, _, later := syncedReplica(t)
	require.FileExists(t, replica.Path("dump.rdb"))
	requireAOFSurvivesAnOverwrite(t, replica, later)
}

func requireAOFSurvivesAnOverwrite(t *testing.T, replica *proc.Node, content string) {
	replica.WriteFile("dump.rdb", content)
	require.NoError(t, os.Remove(replica.Path("dump.rdb"))) // or the start would ask which file to load
	require.Equal(t, "3", replica.Start().MustRetry("GET", "n"))
}

func TestStartSeparatesALinkedBase(t *testing.T) {
	t.Parallel()
	for _, appendOnly := range []string{"yes", "no"} {
		t.Run("appendonly "+appendOnly, func(t *testing.T) {
			t.Parallel()
			replica, base, later := syncedReplica(t)
			require.NoError(t, os.Remove(replica.Path("dump.rdb")))
			require.NoError(t, os.Remove(replica.Path("appendonly.aof.resume"))) // the release that made such links kept no record
			require.NoError(t, os.Link(base, replica.Path("dump.rdb")))
			content, directives := replica.ReadFile("dump.rdb"), replica.Directives
			replica.Directives = proc.Words(directives, "--appendonly", appendOnly)
			replica.Start().AwaitOutput("are now separate files")
			replica.Stop()
			require.Equal(t, content, replica.ReadFile("dump.rdb"))

			replica.Directives = directives
			requireAOFSurvivesAnOverwrite(t, replica, later)
		})
	}
}

func TestOverwrittenBaseIsRefused(t *testing.T) {
	t.Parallel()
	replica, base, later := syncedReplica(t)
	require.NoError(t, os.WriteFile(base, []byte(later), 0o644))
	replica.Launch().AwaitOutput("has been overwritten with later data")
	require.NotZero(t, replica.ExitCode())

	// Without the commands that it contradicts, the same base loads.
	increments, err := filepath.Glob(replica.Path("appendonlydir/*.incr.aof"))
	require.NoError(t, err)
	for _, path := range increments {
		require.NoError(t, os.Truncate(path, 0))
	}
	require.Equal(t, "2", replica.Start().MustRetry("GET", "n"))
}
