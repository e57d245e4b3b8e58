package commit

import (
	"math"
	"slices"
)

// NoWait is the total that a reply needs if it may leave at once.
const NoWait = math.MinInt64

// Journal reads the positions of the write log. *journal.Stream implements it.
type Journal interface {
	// Offset and End return the end of the journal as an offset and as a total.
	Offset() int64
	End() int64
	// Need is End for a caller that will wait for that total. NeededOffset returns the offset at the last Need.
	Need() int64
	NeededOffset() int64
	// TotalAt converts an offset to a total. The result is a lower bound, and exact at the end of the journal.
	TotalAt(offset int64) int64
}

// Member identifies one incarnation of a cluster node.
type Member struct {
	Node        string
	Incarnation uint64
}

// Replica is the progress of one replication connection.
type Replica struct {
	ID      int64  // of the connection
	Member  Member // zero unless the replica has identified itself
	Applied int64  // acknowledged offset
	Synced  int64  // offset that the replica's AOF has synced
	Syncing bool   // its full sync is incomplete, so it has no position, not even offset 0
	// Received is the offset that the replica has read from its link, which may be inside a command. It is 0 unless reported.
	Received int64
	// Promised is the offset that the replica will apply before it serves as the primary. It counts for commits, but not for Applied.
	Promised int64
}

// Disk is the progress of the local AOF.
type Disk struct {
	Enabled bool
	Written int64 // total that needs no further write
	Durable int64 // offset that the files hold durably; -1 until they have a base
}

// Ready holds the effects of the changes since the last Advance.
type Ready struct {
	// Release is the total up to which replies may leave, or NoWait if it has not increased.
	Release int64
	// Report means that State.Report has something new for the cluster state machine.
	Report bool
	// Done lists the waiters that have ended, in the order in which they were added.
	Done []*Waiter
}

// State is the commit state of one node. After any change, the caller must call Advance and perform its effects.
// State is not safe for concurrent use.
type State struct {
	journal Journal // immutable

	following bool // the journal relays a primary's stream
	leading   bool // from Lead until Follow
	fsync     bool // replies wait for the fsync
	disk      Disk
	synced    int64 // total up to which replies need not wait for the disk
	replicas  []Replica
	quorum    Quorum
	set       inSyncSet
	floor     floor
	released  int64 // the last Ready.Release
	waiters   []*Waiter
}

// NewState returns the state of an asynchronous primary without replicas or an AOF.
func NewState(j Journal) *State {
	return &State{journal: j, disk: Disk{Written: math.MaxInt64}, set: inSyncSet{least: NoWait}}
}

// Lead records that the journal has stopped relaying. The caller must exclude writers.
//
// barrier is nil in async mode. In strict mode it appends a no-op and returns Journal.Need. The node may hold writes
// that its predecessor never committed, so no data is served until the in-sync set has acknowledged that no-op.
func (s *State) Lead(barrier func() int64) {
	s.following, s.leading = false, true
	s.set.exposed, s.set.reported.Caught = s.journal.Offset(), 0
	s.SetMarker(s.journal.Offset())
	if barrier != nil {
		s.floor = floor{}
		s.set.begin()
		s.set.least = barrier()
	}
}

// Follow records that the journal relays. All waits fail with ErrDemoted. In strict mode, replies that are
// held stay held until EndHold.
func (s *State) Follow() { s.following, s.leading = true, false }

// Leads reports whether the state is that of a primary's term, or still holds the replies of the last one.
func (s *State) Leads() bool { return s.leading || s.set.holding }

// SetFsync sets whether replies wait for the fsync.
func (s *State) SetFsync(on bool) { s.fsync = on }

// SetDisk records the progress of the AOF.
func (s *State) SetDisk(d Disk) { s.disk = d }

// Synced records that replies up to total need not wait for the disk. Calls may be out of order.
func (s *State) Synced(total int64) { s.synced = max(s.synced, total) }

// SetQuorum describes the shard of an async primary.
func (s *State) SetQuorum(q Quorum) { s.quorum = q }

// SetReplica adds or updates a replica.
func (s *State) SetReplica(r Replica) {
	for i := range s.replicas {
		if s.replicas[i].ID == r.ID {
			s.replicas[i] = r
			return
		}
	}
	s.replicas = append(s.replicas, r)
}

// RemoveReplica forgets a connection and its acknowledgements.
func (s *State) RemoveReplica(id int64) {
	s.replicas = slices.DeleteFunc(s.replicas, func(r Replica) bool { return r.ID == id })
}

// RepliesWait reports whether a reply to a write must be tagged with Journal.Need.
func (s *State) RepliesWait() bool { return s.fsync || s.set.holding && !s.set.alone() }

// Least returns the total that every reply with data must wait for, even if its keys have not changed.
func (s *State) Least() int64 { return s.set.least }

// Barrier raises Least to the end of the journal. It has no effect in async mode.
func (s *State) Barrier() {
	if s.set.holding && s.RepliesWait() {
		s.set.least = max(s.set.least, s.journal.Need())
	}
}

// Advance applies the changes since the last call and returns their effects. If writers run concurrently, they must
// see the new result of RepliesWait first. Advance then covers every write that was tagged under the old one.
func (s *State) Advance() Ready {
	rd := Ready{Release: NoWait}
	rd.Report = s.advanceSet()
	total := s.journal.End()
	if s.fsync {
		total = min(total, s.synced)
	}
	if s.set.holding {
		total = min(total, s.set.replicated)
	}
	if total > s.released {
		s.released, rd.Release = total, total
	}
	s.waiters = slices.DeleteFunc(s.waiters, func(w *Waiter) bool {
		result, ended := s.Check(w.Goal)
		if ended {
			w.Result, rd.Done = result, append(rd.Done, w)
			if !s.set.holding && result.Err == nil && w.Goal.Level&Committed != 0 {
				s.set.exposed = max(s.set.exposed, w.Goal.Offset)
			}
		}
		return ended
	})
	return rd
}
