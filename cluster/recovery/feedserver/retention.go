package feedserver

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/journal"
)

// retention keeps the journal from the last archived offset on.
type retention struct {
	hold      *journal.Hold // nil without an archive or a backlog
	unread    *journal.Hold // follows the reads too, so that a running reader survives the overflow of hold
	archived  int64
	announced int64 // to the replicas
	readTo    int64
}

func (r *retention) advance(offset int64) {
	if r.hold != nil && offset > r.archived {
		r.archived = offset
		r.hold.Ack(offset)
		r.markRead(offset)
	}
}

func (r *retention) markRead(offset int64) {
	if r.unread != nil && offset > r.readTo {
		r.readTo = offset
		r.unread.Ack(offset)
	}
}

func (r *retention) release() {
	if r.hold != nil {
		r.hold.Release()
	}
	if r.unread != nil {
		r.unread.Release()
	}
	*r = retention{}
}

// Tick does the periodic work. Call it several times a second.
func (s *Service) Tick() {
	if s.archive.Load() != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.retainLocked()
		if s.mu.term != 0 && !s.mu.drain.read {
			s.mu.retention.advance(s.deps.Journal.Offset())
		}
	}
}

// retainLocked replaces a hold that the journal has ended.
func (s *Service) retainLocked() {
	r := &s.mu.retention
	if r.hold != nil && r.hold.Err() != nil {
		if r.hold.Evicted() {
			s.overflows.Inc()
			s.deps.Overflowed(r.hold.Err())
		}
		r.hold, r.archived, r.announced = nil, 0, 0
	}
	if (r.unread == nil || r.unread.Err() != nil) && s.archive.Load() != nil {
		r.unread, r.readTo = s.deps.Journal.HoldUntilAck(), 0
	}
	if r.hold == nil && s.archive.Load() != nil {
		r.hold = s.deps.Journal.HoldUntilAck()
	}
}

const (
	// drainTimeout is how long a shard that has lost its last slot keeps its journal for an absent archiver.
	drainTimeout = 5 * time.Minute
	// drainPoll exceeds the time that the cluster machine takes to act on Unarchived.
	drainPoll = 300 * time.Millisecond
)

// drain follows a shard that gives away its last slot. Its nodes then join other shards, which ends its journal.
type drain struct {
	shard   bus.ShardID
	read    bool // it has had slots or accepted a handoff. No reader needs its journal before that.
	owning  bool
	version uint64    // the last version of the slot map in which it had slots
	until   time.Time // zero once the archive has the end of its journal
}

func (d *drain) setView(v *topology.View, registered bool) {
	switch {
	case v.Primary >= 0 && v.Nodes[v.Primary].SlotCount > 0:
		*d = drain{shard: v.Shard, read: true, owning: true, version: v.SlotVer}
	case v.Shard != d.shard || !registered:
		*d = drain{shard: v.Shard}
	case d.owning:
		d.owning, d.until = false, time.Now().Add(drainTimeout)
	}
}

// archived takes the map version at which the archive has seen the shard become vacant, or 0.
func (d *drain) archived(vacantAt uint64) {
	if vacantAt > d.version {
		d.until = time.Time{}
	}
}

// pending reports whether the shard has lost its last slot, and the archive still needs its journal.
func (d *drain) pending() bool { return time.Now().Before(d.until) }

func (s *Service) drainState() (owning, draining bool) {
	if s.archive.Load() == nil {
		return false, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.owning, s.mu.drain.pending()
}

// Unarchived returns core.Local.Unarchived.
func (s *Service) Unarchived() bool {
	owning, draining := s.drainState()
	return owning || draining
}

// AwaitDrained returns at once unless the node is a primary that has lost its last slot. It then polls until the archive has the
// end of its journal, and the node has had time to become a replica.
func (s *Service) AwaitDrained(ctx context.Context) {
	_, draining := s.drainState()
	for draining && s.stamped.Load() != nil && ctx.Err() == nil {
		_, draining = s.drainState()
		sleep.For(ctx, drainPoll)
	}
}
