//go:build integration

package stored

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// In the scenarios here, all nodes are killed during an operation.

// openTag is in the first shard, and not in the slot of its dataset.
const openTag = "{f}"

func writeOpenSlot(f *fixture) {
	c := f.cluster(firstPort, 3, durable...).form().fill()
	source, target, open := c.Nodes[0], c.Nodes[1], slot.OfString(openTag)
	source.Must("MSET", openTag+"moved", "first", openTag+"left", "second")
	target.MustRetry("CLUSTER", "SETSLOT", open, "IMPORTING", source.ID)
	source.MustRetry("CLUSTER", "SETSLOT", open, "MIGRATING", target.ID)
	source.MustRetry("MIGRATE", target.Host, target.Port, openTag+"moved", 0, 30000)
	f.record("source", commands("GET "+openTag+"left"), source)
	f.record("target", commands("ASKING", "GET "+openTag+"moved"), target)
	c.recordData()
	c.Kill(c.Nodes...)
}

func readOpenSlot(f *fixture) {
	c := f.cluster(firstPort, 3, durable...)
	source, target := c.Nodes[0], c.Nodes[1]
	c.twice(func() {
		c.requireData()
		f.compare("source", source)
		f.compare("target", target)
		require.Equal(f.t, fmt.Sprint("-ASK ", slot.OfString(openTag), " ", target.Addr()), source.Do("GET", openTag+"moved"))
	})
	c.AwaitReady()
	c.tool("fix", "--yes")
	c.awaitHealthy()
	require.Equal(f.t, "[first second]", target.MustRetry("MGET", openTag+"moved", openTag+"left"))
}

// moveAtomically migrates the slot of a tag, and waits until both sides have finished the job.
func (c *cluster) moveAtomically(tag string, from, to *proc.Node) {
	c.T.Helper()
	moved := slot.OfString(tag)
	from.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", moved, moved, "NODE", to.ID)
	c.AwaitAll("sees the new owner of "+tag, func(n *proc.Node) bool { return n.View(to).Slots.Has(moved) })
	c.AwaitAll("has no job", func(n *proc.Node) bool {
		status := n.Do("CLUSTER", "MIGRATION", "STATUS", "ALL")
		return strings.Count(status, " state ") == strings.Count(status, " state completed")
	})
}

// migration is the persistence of a cluster that has finished one atomic migration, and copied a part of another.
type migration []string

var (
	migrationRDB = migration(snapshots)
	migrationAOF = migration(durable)
)

func (m migration) write(f *fixture) {
	c := f.cluster(firstPort, 3, m...).form().fill()
	source, target, moving := c.Nodes[0], c.Nodes[1], slot.OfString(tags[0])
	c.moveAtomically(tags[2], c.Nodes[2], target)
	for i := range 20 {
		source.MustRetry("SET", fmt.Sprint(tags[0], "padding", i), strings.Repeat("x", 100_000))
	}
	c.recordData()
	source.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", moving, moving, "NODE", target.ID, "RATE", 20000)
	c.Await("the target has a part of the slot", func() bool {
		return !strings.Contains(source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "keys_done 0 ")
	})
	for _, n := range c.Nodes {
		n.AwaitReply("OK", "SAVE") // a background save follows the first move
	}
	require.Contains(f.t, target.ReadFile("dump.rdb"), "sextant-migration")
	require.True(f.t, source.View(source).Slots.Has(moving), "the job is still running")
	c.Kill(c.Nodes...)
}

// Without the record, the partial copy would count as an open import, and in the target's DBSIZE.
func (m migration) read(f *fixture) {
	c := f.cluster(firstPort, 3, m...)
	c.twice(c.requireHealthyData)
}

// The source's snapshot is older than a move, so only the export log says that its keys have left.
func writeExportLog(f *fixture) {
	c := f.cluster(firstPort, 3).form().fill()
	source := c.Nodes[0]
	for _, n := range c.Nodes { // makes the nodes persistent, without the save that would follow the move
		n.AwaitReply("OK", "SAVE")
	}
	c.moveAtomically(tags[0], source, c.Nodes[1])
	c.recordData()
	c.Kill(c.Nodes...)
	require.FileExists(f.t, source.Path("nodes.conf.exports"))
}

func readExportLog(f *fixture) {
	c := f.cluster(firstPort, 3, snapshots...)
	c.twice(func() {
		c.requireHealthyData() // without the export log, the source reports the slot as importing
		c.Nodes[0].AwaitInfo("slot_migration_transit_slots", "0")
		require.Empty(f.t, c.Nodes[0].Info("db0"))
	})
}

// Steps of a transaction across shards.
const (
	stepHold    = 1
	stepPrepare = 3
	stepDecide  = 4
)

// mustStep acts as the coordinator of a transaction that increments key. It holds the slot of key and continues with the step then.
// The home slot is that of tags[2], and others are the keys of the shards with an intent. See CLUSTER TXNSTEP in
// docs/internals/formats.md.
func mustStep(n *proc.Node, seq, then int, key string, others ...string) {
	var request []byte
	numbers := func(all ...int) {
		for _, number := range all {
			request = binary.AppendUvarint(request, uint64(number))
		}
	}
	text := func(s string) {
		numbers(len(s))
		request = append(request, s...)
	}
	calls := func() {
		numbers(1, 0, 2)
		text("INCR")
		text(key)
	}
	numbers(stepHold, then, 0, seq, 0, 0, int(slot.OfString(tags[2])), len(others))
	for _, other := range others {
		numbers(int(slot.OfString(other)))
	}
	calls()
	numbers(1)
	text("default")
	numbers(2, 1, int(slot.OfString(key)), 0, 0, 0)
	calls()
	numbers(0, 0, 0, 0, 0, 0)
	n.Await("accepts the step", func() bool { return strings.HasPrefix(n.Do("CLUSTER", "TXNSTEP", request), "\x01") })
}

// Keys of the transactions. The first three are in the second shard, and the last is in the home shard.
const (
	keyInBase  = "g"
	keyInLog   = "k"
	keyDecided = "{c}decided"
	keyAtHome  = "d"
)

func (f *fixture) transactionCluster() (c *cluster, owner, home *proc.Node) {
	c = f.cluster(firstPort, 3, proc.Words(durable, "--cluster-require-full-coverage", "no")...)
	return c, c.Nodes[1], c.Nodes[2]
}

// The owner has three intents, and the home shard has the decision for the third. No shard owns the home slot, so the owner
// cannot learn an outcome.
func writeIntents(f *fixture) {
	c, owner, home := f.transactionCluster()
	c.form()
	home.MustRetry("CLUSTER", "DELSLOTS", slot.OfString(tags[2]))
	mustStep(owner, 1, stepPrepare, keyInBase)
	owner.Must("BGREWRITEAOF")
	owner.AwaitAOF()
	mustStep(owner, 2, stepPrepare, keyInLog)
	mustStep(owner, 3, stepPrepare, keyDecided)
	owner.Kill()
	mustStep(home, 3, stepDecide, keyAtHome, keyDecided)
	c.Kill(c.Nodes...)
}

func readIntents(f *fixture) {
	c, owner, home := f.transactionCluster()
	c.Start(c.Nodes[0], owner)
	owner.AwaitInfo("cross_shard_held", "3")
	owner.MustRetry("CLUSTER", "RESOLVE", "0000000000000000-1", "COMMIT")
	owner.MustRetry("CLUSTER", "RESOLVE", "0000000000000000-2", "COMMIT")
	c.Stop(c.Running()...)

	c.twice(func() {
		owner.AwaitInfo("cross_shard_held", "0") // the home shard commits the third
		for _, key := range []string{keyInBase, keyInLog, keyDecided, keyAtHome} {
			_, replies := ask([]*proc.Node{owner, home}, commands("GET "+key))
			require.Equal(f.t, "1", proc.Text(replies[0]), key)
		}
	})
}

func (f *fixture) keyMoveCluster() (c *cluster, endpoint *proc.Node) {
	c = f.cluster(firstPort, 3, proc.Words(durable, "--cluster-endpoint-retry-timeout", 600_000)...)
	return c, c.endpoint()
}

const jobCount = 100

// The target of KEYGROUP ADD has the copies of one source, and waits for the other.
func writeKeyMove(f *fixture) {
	c, endpoint := f.keyMoveCluster()
	c.form()
	mset, mget := []string{"MSET"}, []string{"MGET"}
	for i := range jobCount {
		mset, mget = proc.Words(mset, fmt.Sprint("job:", i), i), append(mget, fmt.Sprint("job:", i))
	}
	endpoint.AwaitReply("OK", mset)
	target, first, second := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	if first.Do("CLUSTER", "MYSHARDID") > second.Do("CLUSTER", "MYSHARDID") { // the target fetches in this order
		first, second = second, first
	}
	before := target.Number("used_memory")
	mustAll(endpoint, commands("SETRANGE job:{a}large 3000000 x", "SETRANGE job:{c}large 3000000 x"))
	f.record("jobs", append(commands("STRLEN job:{a}large", "STRLEN job:{c}large"), mget), endpoint)

	target.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	add := first.Dial()
	require.NoError(f.t, add.Send("KEYGROUP", "ADD", "b", "job:"))
	require.NoError(f.t, add.Flush())
	second.AwaitInfo("key_move_in_progress", "1")
	second.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	target.Must("CLIENT", "UNPAUSE")
	target.Await("has copies", func() bool { return target.Number("used_memory") > before+2<<20 })
	require.Equal(f.t, "1", target.Info("key_move_in_progress"))
	c.Kill(c.Nodes...)
}

func readKeyMove(f *fixture) {
	c, endpoint := f.keyMoveCluster()
	requireOneCopy := func() {
		c.AwaitReady()
		keys := 0
		for _, n := range c.Nodes {
			n.AwaitInfo("key_groups_changing", "0")
			keys += int(n.MustReply("DBSIZE").Int)
		}
		require.Equal(f.t, jobCount+2, keys)
		f.compare("jobs", endpoint)
		c.awaitHealthy()
	}
	c.twice(requireOneCopy)
	endpoint.AwaitReply("OK", "KEYGROUP", "ADD", "b", "job:")
	requireOneCopy()
	require.Equal(f.t, fmt.Sprint(jobCount+2), c.Nodes[0].Must("DBSIZE"))
}
