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
		HasLibrary: func(code []byte) bool { return n.scripts.Libraries().HasNameOf(code) },
		Shard:      transferShard{n}, Files: newDataFiles(n), Froze: n.migration.lost.froze, Dial: n.dialMember, Memory: n.memoryForImport,
		Units: n.crossShard,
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
	case transfer.Swept:
		n.log.Info("Deleted {keys} keys in slots that now belong to other nodes", zap.Int("keys", e.Keys))
	case transfer.ClaimFailed:
		n.log.Warn("Cannot claim the unassigned slots that hold keys on this node: {error}", zap.Error(e.Err))
	case transfer.ExportLogFailed:
		n.log.Warn("The log of exported slots is not usable, so their old keys may return after a crash: {error}", zap.Error(e.Err))
	}
}

// transferShard implements transfer.Shard.
type transferShard struct{ n *Node }

// Commit also waits for the append-only file, so that a shard without replicas survives the crash of its process.
func (s transferShard) Commit(ctx context.Context, frozen bool) bool {
	level := commit.Written | commit.Committed
	if !frozen {
		level |= commit.Background
	}
	return s.n.commitAsPrimary(ctx, level)
}

func (s transferShard) Paused() bool  { return s.n.shard.State().Paused != 0 }
func (s transferShard) Leading() bool { return s.n.shard.State().Leading }

func (s transferShard) Barrier() {
	s.n.commits.Barrier()
	s.n.repl.Ship()
}

func (s transferShard) Position() (offset int64, following bool) {
	r := s.n.repl
	return r.Stream.Offset(), r.IsReplica() && r.Status().LinkUp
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
