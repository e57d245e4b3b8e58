package node

import (
	"encoding/json"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard"
)

func TestAOFProvesNothingWhileAnAcknowledgedWriteIsUnapplied(t *testing.T) {
	t.Parallel()
	nodes := form(t, 1, "cluster-consistency", "strict", "appendonly", "yes", "cluster-node-timeout", stableTimeout, "cluster-strict-ack-timeout", patienceMs)
	primary, replica := nodes[0].dial(), nodes[1]
	eventually(t, func() bool {
		return strings.Contains(primary.do("CLUSTER", "INFO"), "in_sync:2") && primary.do("SET", "k", "old") == "OK" && !replica.aof.Waiting()
	}, "the replica is in sync")
	proven := func() bool {
		var record shard.Record
		text, _ := os.ReadFile(recordPath(replica.cfg.Now()))
		return json.Unmarshal(text, &record) == nil && record.Proof == shard.ProofAlways
	}

	release := sync.OnceFunc(replica.repl.Quiesce())
	defer release()
	require.Equal(t, "OK", primary.do("SET", "k", "new"))
	require.Equal(t, "OK", replica.dial().do("CONFIG", "SET", "appendfsync", "always"))
	replica.files.MarkAlways() // CONFIG SET calls it in the background
	require.False(t, proven())

	release()
	eventually(t, proven, "the AOF is complete")
}
