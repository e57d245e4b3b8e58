//go:build integration

package availability

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrimaryWithATornAOFLosesToItsReplica(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, "--appendonly", "yes", "--appendfsync", "always")
			c.write()
			c.Signal(sig, primaries[0])
			logs, err := filepath.Glob(primaries[0].Path("appendonlydir/*.incr.aof"))
			require.NoError(t, err)
			last := logs[len(logs)-1]
			text, err := os.ReadFile(last)
			require.NoError(t, err)
			require.NoError(t, os.Truncate(last, int64(bytes.LastIndexByte(text, '$'))))
			c.Start(primaries[0])
			c.AwaitReplicating(primaries[0], replicas[0])
			c.requireServing()
		})
	}
}

// In strict mode, the shard waits for the successor.
func TestFormerPrimaryServesWhenItsIdleSuccessorStaysDown(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout, durableAsync...)
	c.Stop(primaries[0])
	c.Stop(replicas[0])
	c.Start(primaries[0])
	c.requireServing()
}
