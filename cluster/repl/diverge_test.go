package repl

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/journal"
)

// diverge sends r a command that it does not know, and then one that it does.
func diverge(t *testing.T, p, r *testNode) (c *client, before int64) {
	same(t, p, r)
	before = p.e.Stream.Offset()
	p.e.Stream.Append(effects(0, []string{"LPUSH", "l", "x"}))
	c = dial(t, p.addr())
	c.do("SET", "k", strconv.FormatInt(before, 10))
	return c, before
}

func postponeRepair(r *testNode, untilMs int64) {
	r.e.asReplica.currentLink().repair.dueMs.Store(untilMs)
}

func TestDivergedReplicaDoesNotCountUntilAFullSync(t *testing.T) {
	p, r := newNode(t, quiet), newNode(t)
	follow(t, r, p.port)
	up(t, r)
	postponeRepair(r, time.Now().Add(time.Hour).UnixMilli())
	c, before := diverge(t, p, r)
	same(t, p, r)
	r.logged("does not count as in sync until it has completed a full sync")
	require.EqualValues(t, 0, c.do("WAIT", "1", "200"))
	require.Equal(t, Status{Replica: true, LinkUp: true, Diverged: true, History: r.e.Status().History, Offset: before}, r.e.Status())
	require.Equal(t, "1", r.field("slave_diverged"))
	require.Equal(t, "lpush", r.field("slave_diverged_command"))
	require.Equal(t, "0", r.field("slave_priority"), "Sentinel must not promote it")
	require.Nil(t, r.e.Position(), "a restart must not continue from its data")

	r.e.asReplica.currentLink().hangUp()
	require.Eventually(t, func() bool { return p.field("sync_partial_ok") == "1" }, time.Minute, time.Millisecond)
	require.EqualValues(t, 0, c.do("WAIT", "1", "200"), "a partial sync repairs nothing")

	postponeRepair(r, 0)
	require.EqualValues(t, 1, c.do("WAIT", "1", "60000"))
	require.Equal(t, "2", p.field("sync_full"))
	require.False(t, r.e.Status().Diverged)
	require.True(t, r.e.Status().Synced)
}

func TestDivergedReplicaDoesNotSatisfyMinReplicas(t *testing.T) {
	p, r := newNode(t, quiet, func(o *Options) { o.MinReplicas = 1 }), newNode(t)
	follow(t, r, p.port)
	require.Eventually(t, p.e.EnoughReplicas, time.Minute, time.Millisecond)
	postponeRepair(r, time.Now().Add(time.Hour).UnixMilli())
	p.e.Stream.Append(effects(0, []string{"LPUSH", "l", "x"}))
	p.e.Stream.Signal()
	require.Eventually(t, func() bool { return !p.e.EnoughReplicas() }, proc.Patience, time.Millisecond)
	require.Equal(t, "0", p.field("min_slaves_good_slaves"))

	postponeRepair(r, 0)
	require.Eventually(t, p.e.EnoughReplicas, time.Minute, time.Millisecond)
}

func TestPromotionOfADivergedReplicaStartsANewHistory(t *testing.T) {
	p, r := newNode(t, quiet), newNode(t, func(o *Options) { o.ReadOnly = false })
	c := follow(t, r, p.port)
	diverge(t, p, r)
	same(t, p, r)
	require.Equal(t, "OK", c.do("REPLICAOF", "NO", "ONE"))
	require.False(t, r.e.Status().Diverged)
	require.Equal(t, journal.NoID, r.field("master_replid2"))
}

func TestRepairBackoff(t *testing.T) {
	var b repairBackoff
	now := time.Hour.Milliseconds()
	require.Zero(t, b.remaining(now))
	for _, seconds := range []time.Duration{5, 10, 20, 40, 80, 160, 300, 300} {
		ended := now + time.Hour.Milliseconds() // a long sync does not reset the delay
		b.attempted(now, ended)
		require.Equal(t, seconds*time.Second, b.remaining(ended))
		now = b.dueMs.Load()
	}
	now += 2 * repairDelayMost.Milliseconds()
	b.attempted(now, now)
	require.Equal(t, repairDelayFirst, b.remaining(now))
}
