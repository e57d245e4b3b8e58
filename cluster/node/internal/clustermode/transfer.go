package clustermode

import (
	"context"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// newTransfers returns the engine of atomic slot migration.
func (c *Mode) newTransfers(dialer memberDialer) *transfer.Engine {
	return transfer.New(transfer.Deps{
		Store: c.Store, Ledger: c.ledger, Listen: c.logTransfer, SoleDatabase: host.SoleDatabase(c.Config.Now(), c.Store, c.View),
		Libraries:  func() [][]byte { return c.Scripts.Libraries().Codes() },
		HasLibrary: func(code []byte) bool { return c.Scripts.Libraries().HasNameOf(code) },
		Shard:      &transferShard{agent: c.agent, shard: c.Shard, repl: c.Repl, commits: c.Commits},
		Files:      c.Files, Dial: dialer.dialMember, Inbound: dialer.inbound, Memory: c.memoryForImport, IndexBytes: c.Search.DocumentBytes,
		Units: c.crossShard, Groups: c.groups, Archive: c.feed, Standby: c.standby,
		Froze: func(slots slot.Set) {
			c.feed.Freeze(slots)
			c.lost.froze(slots)
			c.endpoint.SetFrozen(slots)
		},
	})
}

func (c *Mode) logTransfer(e transfer.Event) {
	job, slots, peer := zap.String("job", e.Job), zap.String("slots", e.Slots), zap.String("peer", e.Peer)
	switch e.Kind {
	case transfer.Started:
		if e.Exporting {
			c.Log.Info("Slot migration {job} started: exporting slots {slots} to node {peer}", job, slots, peer)
		} else {
			c.Log.Info("Slot migration {job} started: importing slots {slots} from node {peer}", job, slots, peer)
		}
	case transfer.Completed:
		c.Log.Info("Slot migration {job} completed in {duration_ms} ms", job, zap.Int64("duration_ms", e.Took.Milliseconds()))
	case transfer.Cancelled:
		c.Log.Info("Slot migration {job} was cancelled", job)
	case transfer.Failed:
		c.Log.Warn("Slot migration {job} failed: {error}", job, zap.Error(e.Err))
	case transfer.Recovering:
		c.Log.Info("Cleaning up after an interrupted migration of slots {slots}", slots)
	case transfer.NotStored:
		c.Log.Warn("Slot migration {job} continues although node {peer} has not written it to disk: {error}", job, peer, zap.Error(e.Err))
	case transfer.Swept:
		c.Log.Info("Deleted {keys} keys in slots that now belong to other nodes", zap.Int("keys", e.Keys))
	case transfer.ClaimFailed:
		c.Log.Warn("Cannot claim the unassigned slots that hold keys on this node: {error}", zap.Error(e.Err))
	case transfer.ExportLogFailed:
		c.Log.Warn("The log of exported slots is not usable, so their old keys may return after a crash: {error}", zap.Error(e.Err))
	}
}

// transferShard implements transfer.Shard.
type transferShard struct {
	agent   *clusterAgent
	shard   *host.ShardDriver
	repl    *repl.Engine
	commits *commit.Tracker
}

// Commit also waits for the append-only file, so that a shard without replicas survives the crash of its process.
func (s *transferShard) Commit(ctx context.Context, frozen bool) bool {
	level := commit.Written | commit.Committed
	if !frozen {
		level |= commit.Background
	}
	return s.commits.Wait(ctx, level) == nil && s.agent.leased()
}

func (s *transferShard) Paused() bool  { return s.shard.State().Paused != 0 }
func (s *transferShard) Leading() bool { return s.shard.State().Leading }

func (s *transferShard) Barrier() {
	s.commits.Barrier()
	s.repl.Ship()
}

func (s *transferShard) Position() (offset int64, following bool) {
	r := s.repl
	return r.Stream.Offset(), r.IsReplica() && r.Status().LinkUp
}

// memoryForImport does not count hidden keys as evictable: they are in transit.
func (c *Mode) memoryForImport() capacity.Node {
	v := c.Config.Now()
	if v.MaxMemory == 0 {
		return capacity.Node{}
	}
	scope := c.Store.EvictionScope()
	var keys, visible int64
	for db := range c.Store.Databases() {
		if !scope.Allows(db, true) {
			continue
		}
		shown, _ := c.Store.VisibleCounts(db)
		keys, visible = keys+c.Store.DBSize(db), visible+shown
	}
	used := c.Store.UsedBytes()
	evictable := float64(max(used-c.Store.UnevictableBytes(scope.Policy), 0)) * float64(visible) / float64(max(keys, 1))
	if scope.Allows(0, true) { // only database 0 has indexes
		evictable *= 1 + float64(c.Search.IndexBytes())/float64(max(used, 1))
	}
	return capacity.Node{Max: v.MaxMemory, Used: used + c.OverheadBytes(), Evictable: int64(evictable), Cache: scope.Policy.AllKeys()}
}

// clusterSink passes writes to the journal and to a running slot export.
type clusterSink struct {
	stream    *journal.Stream
	transfers *transfer.Engine
	feed      *feedserver.Service
}

func (s *clusterSink) Active() bool { return s.stream.Active() || s.transfers.Exporting() }

func (s *clusterSink) Append(e *journal.Effects) int64 {
	s.feed.BeforeWrite()
	s.transfers.Observe(e)
	return s.stream.Append(e)
}
