package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/internal/commit"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// migration connects the migration ledger to replication, persistence and the cluster agent. Outside cluster mode the ledger
// stays empty.
type migration struct {
	*migrate.Ledger
	n    *Node
	lost lostSlots

	deniedAtMs atomic.Int64 // when an ACL refusal was last logged

	mu      sync.Mutex     // taken after stripes and before the ledger's lock
	view    *topology.View // the newest, which may not be published yet
	primary bool           // the data side writes its own stream

	// Owned by the cron goroutine.
	units         *dispatch.Units
	unclaimedRuns int
	savedFor      time.Time // the last change that saveAfterTransfers has acted on
}

func newMigration(n *Node) *migration {
	self := func() string { return n.agent.Self().String() }
	return &migration{n: n, lost: lostSlots{n: n}, Ledger: migrate.NewLedger(self, func(e *command.Effects) { n.repl.Stream.Append(e) })}
}

// cluster returns the Mover's view of this node, or nil outside cluster mode.
func (m *migration) cluster() *migrate.Cluster {
	if m.n.agent == nil {
		return nil
	}
	return &migrate.Cluster{Ledger: m.Ledger, View: m.n.agent.View, Strict: m.n.strict != nil, Commit: m.commit, Denied: m.denied}
}

func (m *migration) register(s *stat.Section) {
	s.Int("migrate_unconfirmed_keys", "keys that a migration target may hold a stale copy of", stat.Gauge, m.Len)
	m.n.transfers.Register(s)
}

func (m *migration) denied(target string, refusal error) {
	if now, last := nowMs(), m.deniedAtMs.Load(); now-last > time.Minute.Milliseconds() && m.deniedAtMs.CompareAndSwap(last, now) {
		m.n.log.Warn("MIGRATE to {target} is not fully protected against failovers: \"{error}\". Allow WAIT and CLIENT SETNAME, LIST and KILL on the target.",
			zap.String("target", target), zap.String("error", refusal.Error()))
	}
}

// setView runs before requests are routed by v, so that a mark precedes in the stream every write that depends on it.
func (m *migration) setView(v *topology.View) {
	m.n.transfers.SetView(v)
	m.mu.Lock()
	m.view = v
	m.mu.Unlock()
	m.writeMarks()
}

// setRole follows a role change of the data side.
func (m *migration) setRole(primary bool) {
	if m.n.transfers != nil {
		m.n.transfers.SetRole(primary)
	}
	m.mu.Lock()
	if m.primary = primary; !primary {
		m.Demote()
	}
	m.mu.Unlock()
	m.writeMarks()
}

// writeMarks replicates changed marks. During a handover the stream must not advance, and no slot can be opened.
func (m *migration) writeMarks() {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.n
	if !m.primary || m.view == nil || m.view.Role != topology.RolePrimary || n.paused.Load() != 0 || !m.WriteMarks(m.view) {
		return
	}
	n.commits.Barrier() // an ASK must not leave before every possible successor has the mark
	n.repl.Ship()
}

// apply applies a record. Marks are taken only from the primary: after a restart the cluster state file has newer ones than the
// data files.
func (m *migration) apply(record []byte, fromPrimary bool) error {
	if m.n.agent == nil {
		return nil
	}
	transit := m.Transit()
	marks, err := m.Apply(record)
	if m.Transit() != transit {
		m.n.transfers.Refresh()
		if fromPrimary {
			m.n.transfers.LogOutgoing()
		}
	}
	if err != nil || marks == nil || !fromPrimary {
		return err
	}
	return m.inherit(marks)
}

// load applies the record of an RDB file.
func (m *migration) load(record []byte) error { return m.apply(record, false) }

// replace installs the state that came with a full sync; record is nil if there was none.
func (m *migration) replace(record []byte) error {
	if m.n.agent == nil {
		return nil
	}
	if err := m.inherit(nil); err != nil {
		return err
	}
	m.clearTransit()
	if record == nil {
		m.Clear()
		return nil
	}
	return m.apply(record, true)
}

func (m *migration) clearTransit() {
	m.ClearTransit()
	m.n.transfers.Refresh()
}

// inherit returns once the marks are in force. Until then the replica must not apply or acknowledge what follows them.
func (m *migration) inherit(marks *topology.Marks) error {
	for !m.n.agent.InheritMarks(marks) {
		select {
		case <-m.n.quit:
			return errors.New("the node is shutting down")
		case <-time.After(time.Millisecond):
		}
	}
	return nil
}

// discardCopy is Ledger.DiscardCopy for the slots this shard owns.
func (m *migration) discardCopy(c *command.Ctx, key []byte) bool {
	return m.n.agent != nil && m.n.agent.View().MyShardOwns(slot.Of(key)) && m.DiscardCopy(c, key)
}

// commit implements migrate.Cluster.Commit.
func (m *migration) commit(ctx context.Context) bool {
	return m.n.commitAsPrimary(ctx, commit.Committed)
}

// commitAsPrimary waits for level, and reports whether the node then still holds its lease.
func (n *Node) commitAsPrimary(ctx context.Context, level commit.Level) bool {
	return n.commits.Wait(ctx, level) == nil && n.agent.View().Serving && agent.BootTime() < n.agent.Lease()
}

// claimRuns is how many cron runs a replica gives a new primary to restate the unconfirmed keys. Release 0.1.0 never does, and
// moves keys without settling them, so under such a primary the entries would turn into false tombstones.
const claimRuns = 10

// maintain is the ledger's periodic work.
func (m *migration) maintain() {
	m.saveAfterTransfers()
	n, v := m.n, m.n.agent.View()
	runs := m.unclaimedRuns
	m.unclaimedRuns = 0
	switch {
	case m.Len() == 0:
	case v.Leading && !n.repl.IsReplica(): // until the promotion, the journal would drop the records
		if m.units == nil {
			m.units = n.disp.NewUnits()
		}
		anySlot := slot.SetOf(slot.Range{})
		m.units.Run(nowMs(), 0, &anySlot, func(*command.Ctx) {
			v := n.agent.View()
			m.Maintain(func(s slot.Slot) bool { return foreign(v, s) })
		})
	case v.Primary >= 0 && v.Nodes[v.Primary].ID.String() != m.Writer() && n.repl.Status().LinkUp:
		if m.unclaimedRuns = runs + 1; runs >= claimRuns {
			m.Clear()
		}
	}
}
