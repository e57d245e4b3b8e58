package node

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/internal/commit"
	"github.com/sextantdb/sextant/cluster/internal/metadata"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/stat"
)

// migration connects slot migration to the node. Outside cluster mode the ledger stays empty, and Node.transfers is nil.
type migration struct {
	*migrate.Ledger
	n    *Node
	lost lostSlots

	metadata *metadata.Set // immutable after New; unusable outside cluster mode

	deniedAtMs atomic.Int64 // when an ACL refusal was last logged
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

// apply applies a record from the replication stream or a data file.
func (m *migration) apply(record []byte, fromPrimary bool) error {
	if m.n.transfers == nil {
		return nil
	}
	return m.metadata.Apply(record, fromPrimary)
}

// load applies the record of an RDB file.
func (m *migration) load(record []byte) error { return m.apply(record, false) }

// replace installs the record of a full sync.
func (m *migration) replace(record []byte) error {
	if m.n.transfers == nil {
		return nil
	}
	return m.metadata.Replace(record)
}

// clear forgets the state that belongs to the data. REQUIRES: cluster mode.
func (m *migration) clear() { m.metadata.Clear() }

// Snapshot returns the record for a snapshot of the data, or nil. REQUIRES: all stripes are held.
func (m *migration) Snapshot() []byte {
	if m.n.crossShard == nil {
		return nil
	}
	return m.metadata.Snapshot()
}

func (m *migration) discardCopy(c *command.Ctx, key []byte) bool {
	return m.n.transfers != nil && m.n.transfers.DiscardCopy(c, key)
}

// commit implements migrate.Cluster.Commit.
func (m *migration) commit(ctx context.Context) bool {
	return m.n.commitAsPrimary(ctx, commit.Committed)
}

// commitAsPrimary waits for level, and reports whether the node then still holds its lease.
func (n *Node) commitAsPrimary(ctx context.Context, level commit.Level) bool {
	return n.commits.Wait(ctx, level) == nil && n.agent.View().Serving && agent.BootTime() < n.agent.Lease()
}
