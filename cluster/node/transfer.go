package node

import (
	"context"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/internal/capacity"
	"github.com/sextantdb/sextant/cluster/internal/commit"
	"github.com/sextantdb/sextant/cluster/internal/slots/transfer"
	"github.com/sextantdb/sextant/store/journal"
)

// newTransfers returns the engine of atomic slot migration, or nil outside cluster mode.
func (n *Node) newTransfers() *transfer.Engine {
	if !n.cfg.Now().ClusterEnabled {
		return nil
	}
	return transfer.New(transfer.Deps{
		Store: n.store, Ledger: n.migration.Ledger, Listen: n.logTransfer, Libraries: n.libraries.all,
		Commit: n.commitTransfer, Files: newDataFiles(n), Froze: n.migration.lost.froze, Position: n.replicationPosition, Dial: n.dialMember, Memory: n.memoryForImport,
	})
}

func (n *Node) logTransfer(e transfer.Event) {
	job, slots, peer := zap.String("job", e.Job), zap.String("slots", e.Slots), zap.String("peer", e.Peer)
	switch e.Kind {
	case transfer.Started:
		if e.Exporting {
			n.log.Info("Slot migration {job} started: exporting slots {slots} to node {peer}", job, slots, peer)
		} else {
			n.log.Info("Slot migration {job} started: importing slots {slots} from node {peer}", job, slots, peer)
		}
	case transfer.Completed:
		n.log.Info("Slot migration {job} completed in {duration_ms} ms", job, zap.Int64("duration_ms", e.Took.Milliseconds()))
	case transfer.Cancelled:
		n.log.Info("Slot migration {job} was cancelled", job)
	case transfer.Failed:
		n.log.Warn("Slot migration {job} failed: {error}", job, zap.Error(e.Err))
	case transfer.Recovering:
		n.log.Info("Cleaning up after an interrupted migration of slots {slots}", slots)
	case transfer.NotStored:
		n.log.Warn("Slot migration {job} continues although node {peer} has not written it to disk: {error}", job, peer, zap.Error(e.Err))
	case transfer.ExportLogFailed:
		n.log.Warn("The log of exported slots is not usable, so their old keys may return after a crash: {error}", zap.Error(e.Err))
	}
}

// commitTransfer also waits for the append-only file, so that a shard without replicas survives the crash of its process.
func (n *Node) commitTransfer(ctx context.Context) bool {
	return n.commitAsPrimary(ctx, commit.Written|commit.Committed)
}

func (n *Node) replicationPosition() (offset int64, following bool) {
	return n.repl.Stream.Offset(), n.repl.IsReplica() && n.repl.Status().LinkUp
}

// memoryForImport does not count hidden keys as evictable: they are in transit.
func (n *Node) memoryForImport() capacity.Node {
	v := n.cfg.Now()
	if v.MaxMemory == 0 {
		return capacity.Node{}
	}
	var keys, visible int64
	for db := range n.store.Databases() {
		shown, _ := n.store.VisibleCounts(db)
		keys, visible = keys+n.store.DBSize(db), visible+shown
	}
	used := n.store.UsedBytes()
	evictable := float64(max(used-n.store.UnevictableBytes(v.MaxMemoryPolicy), 0)) * float64(visible) / float64(max(keys, 1))
	return capacity.Node{Max: v.MaxMemory, Used: used + n.besidesNow(), Evictable: int64(evictable)}
}

// saveAfterTransfers brings the data files up to date when migrations have ended. That stores the writes that a target received
// after its last save, and lets a source drop the exported keys and its export log.
func (m *migration) saveAfterTransfers() {
	changedAt, idle := m.n.transfers.Settled()
	if !idle || changedAt.Equal(m.savedFor) {
		return
	}
	m.savedFor = changedAt
	if v := m.n.cfg.Now(); v.AppendOnly {
		m.n.transfers.StoreSoon()
	} else if len(v.Save) > 0 {
		m.n.saver.Schedule()
	}
}

// clusterSink passes writes to the journal and to a running slot export.
type clusterSink struct {
	stream    *journal.Stream
	transfers *transfer.Engine
}

func (s *clusterSink) Active() bool { return s.stream.Active() || s.transfers.Exporting() }

func (s *clusterSink) Append(e *journal.Effects) int64 {
	s.transfers.Observe(e)
	return s.stream.Append(e)
}
