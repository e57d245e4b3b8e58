//go:build integration

package availability

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// awaitRenewals waits until the voters have heard what a primary reports now.
func awaitRenewals(primary *proc.Node, voters int) {
	acks := func() int {
		n, _ := strconv.Atoi(primary.ClusterInfo("cluster_stats_messages_lease-ack_received"))
		return n
	}
	before := acks()
	primary.Await("three renewals of the lease", func() bool { return acks() >= before+3*voters })
}

// The replica of a cache has begun a full sync, and cannot finish it, when the primary hangs.
// Without an operation, it takes over with its earlier copy.
func TestCacheWaitsForAPrimaryWithAFileOrAMove(t *testing.T) {
	t.Parallel()
	for name, operation := range map[string]func(primary, other *proc.Node){
		"neither":     nil,
		"an RDB file": func(primary, _ *proc.Node) { primary.AwaitReply("OK", "SAVE") },
		"a slot import": func(primary, other *proc.Node) {
			at := slot.OfString("c") // in the second shard
			for i := range 100 {
				other.Must("SET", "{c}"+strconv.Itoa(i), strings.Repeat("v", 10_000))
			}
			before := primary.Number("used_memory_dataset")
			other.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", at, at, "NODE", primary.ID, "RATE", 20_000)
			primary.Await("the first keys arrive", func() bool { return primary.Number("used_memory_dataset") > before+10_000 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &cacheShard{t: t, program: proc.Binary(), limit: proc.Patience}
			s.formCluster(1)
			primary := s.settle()
			require.NotNil(t, primary)
			replica := s.others(primary)[0]
			primary.Must("CONFIG", "SET", "rdb-key-save-delay", slowSnapshot.Microseconds()/cacheKeys)
			s.disturb(replica, primary, breakForSync, true)
			replica.Await("the full sync begins", func() bool { return replica.ClusterInfo("in_sync_member") == "0" })
			s.network.DelayReplication(replica, proc.Forever)
			primary.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
			primary.Must("CLIENT", "KILL", "TYPE", "replica")
			primary.MustRetry("SET", "{b}new", 1)
			if operation != nil {
				operation(primary, s.cluster.Nodes[1])
			}
			awaitRenewals(primary, len(s.cluster.Nodes)-1)

			primary.Freeze()
			replica.Await("an election or a wait", func() bool {
				return replica.Info("role") == "master" || operation != nil && replica.ClusterInfo("cluster_election_waits_for") == primary.ID
			})
			require.Equal(t, operation == nil, replica.Info("role") == "master", replica.ClusterInfo("cluster_election_wait"))
			if operation == nil {
				return
			}
			primary.Signal(syscall.SIGCONT)
			primary.AwaitReply("1", "GET", "{b}new")
		})
	}
}
