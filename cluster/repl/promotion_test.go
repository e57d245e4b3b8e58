package repl

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
)

// detachHook is a dispatcher that calls before after a PSYNC has been accepted, and before its replica is registered.
type detachHook struct {
	testDispatcher
	before func()
}

func (d detachHook) Detach(c *command.Ctx) (net.Conn, []byte, []byte, error) {
	d.before()
	return d.testDispatcher.Detach(c)
}

// After a handover, the old primary often sends PSYNC while its successor is still being promoted. If it kept its own
// replication ID for the successor's writes, it could never reach the barrier of the next handover.
func TestPartialSyncDuringAPromotionLearnsTheNewID(t *testing.T) {
	old := newNode(t, quiet)
	successor := nodeWith(t, func(*testNode, *Deps) {}, quiet)
	successor.e.Attach(detachHook{before: func() { successor.e.Promote(nil) }}, successor.apply)
	successor.start()
	follow(t, successor, old.port)
	up(t, successor)
	dial(t, old.addr()).do("SET", "before", "1")
	same(t, old, successor)

	follow(t, old, successor.port)
	require.Eventually(t, func() bool {
		return !successor.e.IsReplica() && old.e.Status().ID == successor.e.Status().ID
	}, 20*time.Second, time.Millisecond, "the old primary learns the new ID, even before a write")
	dial(t, successor.addr()).do("SET", "after", "1")
	same(t, successor, old)
	require.Equal(t, "0", successor.field("sync_full"))
}

// A handover requires the same ID on both nodes.
func TestChangeIDLeavesAReplicaInItsPrimarysHistory(t *testing.T) {
	p, r := newNode(t, quiet), newNode(t)
	follow(t, r, p.port)
	up(t, r)
	r.e.ChangeID()
	dial(t, p.addr()).do("SET", "k", "v")
	same(t, p, r)
	require.Equal(t, p.e.Status().ID, r.e.Status().ID)
	require.Equal(t, "1", p.field("sync_full"))
}
