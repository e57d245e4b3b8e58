package repl

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/store/journal"
)

// This file keeps the replication stream for disconnected replicas, so that they can return with a partial sync. Each
// has a journal.Hold, which keeps the journal from discarding the bytes that the replica still needs. Releasing a hold
// too early costs at most a full sync.

// maxAbsent bounds the disconnected replicas for which a node keeps the stream.
const maxAbsent = 64

// absentReplica is a replica that is expected to return. With neither a node ID nor a port, it stands for any replica.
type absentReplica struct {
	node  string // in a cluster
	hosts []string
	port  int

	// The end of its last connection; zero if it had none.
	last progress.State
	sent int64

	since    int64 // Unix ms
	hold     *journal.Hold
	recalled bool // see recallLocked; for repl-timeout, the stream is kept as for a connected replica
}

func (a absentReplica) name() string {
	if a.port != 0 {
		return fmt.Sprintf("%s:%d", a.hosts[0], a.port)
	}
	return cmp.Or(a.node, "<unknown>")
}

// is reports whether r is a connection of this replica. REQUIRES: primarySide.mu.
func (a absentReplica) is(r *Replica) bool {
	switch {
	case r.rdbOnly:
		return false
	case a.node != "" && r.member.Node != "":
		return a.node == r.member.Node
	case a.port != 0:
		return a.port == r.port && slices.Contains(a.hosts, r.address())
	}
	return a.node == ""
}

// mayHaveMovedTo reports whether r can be this replica at a new address. Outside a cluster only its position identifies a replica.
// REQUIRES: primarySide.mu.
func (a absentReplica) mayHaveMovedTo(r *Replica) bool {
	return a.node == "" && a.last.HeardAt != 0 && r.arrived >= a.last.HeardAt && r.port != 0 && r.had != nil && *r.had <= a.sent
}

// absentReplicas decides how long the journal keeps the stream for disconnected replicas. Guarded by primarySide.mu.
type absentReplicas struct {
	listen Listener
	list   []absentReplica
}

// add takes over a.hold, which may be nil.
func (s *absentReplicas) add(a absentReplica, o TailOptions) {
	if a.hold == nil {
		return
	}
	if !o.Absent && !a.recalled {
		a.hold.KeepInMemory()
	}
	if len(s.list) == maxAbsent {
		s.list[0].hold.Release()
		s.list = slices.Delete(s.list, 0, 1)
	}
	s.list = append(s.list, a)
}

// welcome releases the holds of replicas that have returned. A wrong match by position costs another replica a full sync.
func (s *absentReplicas) welcome(connected []*Replica) {
	release := func(i int, r *Replica) {
		s.list[i].hold.Release()
		s.list, r.returned = slices.Delete(s.list, i, i+1), true
	}
	for i, a := range slices.Backward(s.list) {
		if at := slices.IndexFunc(connected, a.is); at >= 0 {
			release(i, connected[at])
		}
	}
	// If several absent replicas match r by position, release the one with the highest offset that r has reached.
	// Should that be the wrong one, the holds at lower offsets still keep its part of the stream.
	slices.SortStableFunc(s.list, func(a, b absentReplica) int { return cmp.Compare(a.last.Applied, b.last.Applied) })
	for _, r := range connected {
		match := -1
		for i, a := range s.list {
			if !r.returned && a.mayHaveMovedTo(r) && (match < 0 || a.last.Applied <= *r.had) {
				match = i
			}
		}
		halfOpen := func(old *Replica) bool { return old != r && old.name() == r.name() }
		if match >= 0 && !slices.ContainsFunc(connected, halfOpen) {
			release(match, r)
		}
	}
}

// review releases the holds of replicas that should no longer resume. shard lists the nodes of this node's shard.
func (s *absentReplicas) review(shard []string, o *Options, dataBytes, now int64) {
	s.list = slices.DeleteFunc(s.list, func(a absentReplica) bool {
		why := ""
		switch err := a.hold.Err(); {
		case a.node != "" && !slices.Contains(shard, a.node):
		case a.recalled && err == nil && now-a.since <= o.Timeout.Milliseconds():
			return false
		case !o.Tail.Absent:
			if o.Tail.Brief && err == nil && now-a.since <= o.Timeout.Milliseconds() && a.hold.Bytes() <= briefTailLimit {
				return false
			}
		case a.node == "" && a.port == 0 && now-a.since > o.Timeout.Milliseconds(): // there may be no replica
		case err != nil:
			why = err.Error()
		case o.BacklogTTL > 0 && now-a.since > o.BacklogTTL.Milliseconds():
			why = "it has been away for longer than repl-backlog-ttl"
		case o.Tail.MaxBytes == 0 && progress.FullSyncIsCheaper(a.hold.Bytes(), dataBytes):
			why = "a full sync is cheaper than the stream that it has missed"
		default:
			return false
		}
		if why != "" {
			s.listen(Event{Kind: EvBacklog, Warning: true, Text: fmt.Sprintf("No longer keeping the replication tail for replica %s: %s", a.name(), why)})
		}
		a.hold.Release()
		return true
	})
}

func (s *absentReplicas) clear() {
	for _, a := range s.list {
		a.hold.Release()
	}
	s.list = nil
}

// updateHoldLocked makes the journal keep what r has not acknowledged, if r could resume later. Tools that read the stream
// announce no port. REQUIRES: e.mu.
func (r *Replica) updateHoldLocked() {
	tail := r.e.opts.Load().Tail
	wanted := (tail.awaitsAbsent() || tail.Lagging && (!r.gone || r.recalled)) && r.progress.Fed() && r.port != 0 && !r.prePsync && !r.progress.Diverged && !r.noResume
	if r.hold != nil && (!wanted || r.hold.Err() != nil) {
		r.hold.Release()
		r.hold = nil
	}
	if r.hold == nil && wanted && !r.gone {
		r.hold = r.cursor.Hold()
	}
}

// leaveLocked keeps the stream for r, which has disconnected. REQUIRES: e.mu.
func (r *Replica) leaveLocked() {
	r.updateHoldLocked()
	if r.hold != nil {
		r.hold.Detach()
		r.e.absent.add(absentReplica{
			node: r.member.Node, hosts: []string{r.address()}, port: r.port, last: r.progress,
			sent: max(r.sent.Load(), r.offered.Load()), since: r.e.deps.Now(), hold: r.hold, recalled: r.recalled,
		}, r.e.opts.Load().Tail)
		r.hold = nil
	}
}

// expectReplicasLocked keeps the stream for the nodes that shared this node's history before it became a primary: the rest of its
// shard, or outside a cluster the primary of former. former is zero after a restart. REQUIRES: e.mu.
func (e *primarySide) expectReplicasLocked(former upstream) {
	tail := e.opts.Load().Tail
	if h, _ := e.Stream.History(); h.ID2 == journal.NoID || !tail.awaitsAbsent() {
		return
	}
	expect := func(a absentReplica) {
		a.since, a.hold = e.deps.Now(), e.Stream.HoldBacklog()
		e.absent.add(a, tail)
	}
	switch {
	case e.deps.ClusterMode:
		for _, node := range e.deps.shardPeers() {
			expect(absentReplica{node: node})
		}
	case former.hosts == nil:
		expect(absentReplica{})
	default:
		expect(absentReplica{hosts: former.hosts, port: former.port})
	}
}

// reviewHoldsLocked applies the options and the time to all holds. REQUIRES: e.mu.
func (e *primarySide) reviewHoldsLocked() {
	for _, r := range e.replicas {
		r.updateHoldLocked()
	}
	if len(e.absent.list) > 0 {
		e.absent.welcome(e.replicas)
		e.absent.review(e.deps.shardPeers(), e.opts.Load(), e.deps.dataBytes(), e.deps.Now())
	}
}
