package commit

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeJournal is a Journal whose totals are its offsets plus aofOnly.
type fakeJournal struct {
	offset, aofOnly, needed atomic.Int64
	onNeed                  func() // runs at the start of Need
}

func (j *fakeJournal) Offset() int64              { return j.offset.Load() }
func (j *fakeJournal) End() int64                 { return j.TotalAt(j.Offset()) }
func (j *fakeJournal) NeededOffset() int64        { return j.needed.Load() }
func (j *fakeJournal) TotalAt(offset int64) int64 { return offset + j.aofOnly.Load() }

func (j *fakeJournal) Need() int64 {
	if j.onNeed != nil {
		j.onNeed()
	}
	j.needed.Store(j.Offset())
	return j.End()
}

// barrier appends one byte.
func (j *fakeJournal) barrier() int64 {
	j.offset.Add(1)
	return j.Need()
}

var memberA, memberB = Member{"a", 1}, Member{"b", 1}

// strictPrimary returns a state that leads from offset 9, with its barrier at 10.
func strictPrimary(members ...Member) (*State, *fakeJournal) {
	j := new(fakeJournal)
	j.offset.Store(9)
	s := NewState(j)
	s.Lead(j.barrier)
	s.Require(Requirement{Token: 1, Members: members, Sure: len(members), AckTimeout: time.Second})
	return s, j
}

func release(t *testing.T, s *State, want int64) {
	t.Helper()
	require.Equal(t, want, s.Advance().Release)
}

func TestLevels(t *testing.T) {
	replicas := []Replica{{ID: 1, Applied: 100, Synced: 50}, {ID: 2, Applied: 60}, {ID: 3}}
	for name, c := range map[string]struct {
		setup func(*State)
		goal  Goal
		ended bool
		want  Result
	}{
		"written":         {nil, Goal{Level: Written, Offset: 101, Total: 80}, true, Result{}},
		"not written":     {nil, Goal{Level: Written, Offset: 101, Total: 81}, false, Result{}},
		"WAIT 2":          {nil, Goal{Level: Applied, Offset: 60, Replicas: 2}, true, Result{Replicas: 2}},
		"WAIT 2, one has": {nil, Goal{Level: Applied, Offset: 61, Replicas: 2}, false, Result{Replicas: 1}},
		"WAITAOF 1 1":     {nil, Goal{Level: Synced | ReplicaSynced, Offset: 40, Replicas: 1}, true, Result{Synced: true, Replicas: 1}},
		"WAITAOF 1 1, not synced here": {
			nil, Goal{Level: Synced | ReplicaSynced, Offset: 41, Replicas: 1}, false, Result{Replicas: 1}},
		"WAITAOF 0 1, only applied": {nil, Goal{Level: ReplicaSynced, Offset: 51, Replicas: 1}, false, Result{}},
		"WAITAOF 1 0, AOF off": {
			func(s *State) { s.SetDisk(Disk{}) }, Goal{Level: Synced | ReplicaSynced, Offset: 51}, true, Result{Err: ErrNoAOF}},
		"one replica is behind": {nil, Goal{Level: CaughtUp, Offset: 60}, false, Result{Replicas: 2}},
		"it has left":           {func(s *State) { s.RemoveReplica(3) }, Goal{Level: CaughtUp, Offset: 60}, true, Result{Replicas: 2}},
		"no successor":          {nil, Goal{Level: Committed, Offset: 101}, true, Result{}},
		"an outsider cannot stand in for a member": {
			func(s *State) { s.SetQuorum(Quorum{Healthy: 1, Electable: 1}) }, Goal{Level: Committed, Offset: 61}, false, Result{Replicas: 1}},
		"a silent connection does not count": {
			func(s *State) { s.SetQuorum(Quorum{Healthy: 1, Electable: 1}) }, Goal{Level: Committed, Offset: 60}, true, Result{Replicas: 2}},
		"committed needs the fsync under always": {
			func(s *State) { s.SetFsync(true); s.Synced(100) }, Goal{Level: Committed, Offset: 101, Total: 101}, false, Result{}},
		"demoted": {(*State).Follow, Goal{Level: Written | Committed, Offset: 101}, true, Result{Err: ErrDemoted}},
	} {
		t.Run(name, func(t *testing.T) {
			s := NewState(new(fakeJournal))
			s.SetDisk(Disk{Enabled: true, Written: 80, Durable: 40})
			for _, r := range replicas {
				s.SetReplica(r)
			}
			if c.setup != nil {
				c.setup(s)
			}
			got, ended := s.Check(c.goal)
			require.Equal(t, c.want, got)
			require.Equal(t, c.ended, ended)
		})
	}
}

func TestRepliesWaitForTheSlowestMemberAndTheDisk(t *testing.T) {
	s, j := strictPrimary(memberA, memberB)
	s.SetFsync(true)
	j.offset.Store(30)
	s.Synced(25)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 30})
	s.SetReplica(Replica{ID: 2, Member: Member{"b", 2}, Applied: 30}) // another incarnation
	release(t, s, NoWait)
	s.SetReplica(Replica{ID: 3, Member: memberB, Applied: 20})
	release(t, s, 20)
	s.Require(Requirement{Token: 2, Members: []Member{memberA}})
	release(t, s, 25)
	s.SetFsync(false)
	release(t, s, 30)
	j.aofOnly.Store(5)
	release(t, s, 35)
}

func TestPromiseCommitsOnceTheReplicaHasAppliedTheLastMarker(t *testing.T) {
	s, j := strictPrimary(memberA)
	j.offset.Store(50)
	s.SetReplica(Replica{Member: memberA, Applied: 8, Promised: 20})
	release(t, s, 8) // the inherited stream may have a marker
	s.SetReplica(Replica{Member: memberA, Applied: 9, Promised: 20})
	release(t, s, 20)
	for _, level := range []Level{Applied, CaughtUp} {
		_, ended := s.Check(Goal{Level: level, Offset: 20, Replicas: 1})
		require.False(t, ended, "level %d", level)
	}

	s.SetMarker(30)
	s.SetReplica(Replica{Member: memberA, Applied: 9, Promised: 50})
	release(t, s, NoWait)
	s.SetReplica(Replica{Member: memberA, Applied: 30, Promised: 50})
	release(t, s, 50)
}

func TestDemotedPrimaryHoldsRepliesUntilEndHold(t *testing.T) {
	s, j := strictPrimary(memberA)
	require.EqualValues(t, 10, s.Least())
	s.Follow()
	j.offset.Store(20)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 20})
	release(t, s, NoWait)
	s.EndHold()
	release(t, s, 20)
	require.False(t, s.RepliesWait())
	require.EqualValues(t, NoWait, s.Least())
}

func TestShortageBlocksCommitsUntilItIsExcused(t *testing.T) {
	s, j := strictPrimary()
	s.SetMinCopies(2)
	first, _ := s.Shortage()
	require.NotZero(t, first)
	require.True(t, s.RepliesWait())
	release(t, s, NoWait)
	s.Excuse(first)
	release(t, s, 10)
	require.False(t, s.RepliesWait())

	s.SetMinCopies(1)
	s.SetMinCopies(2)
	j.offset.Store(20)
	s.Excuse(first)
	release(t, s, NoWait)
}

// A primary without replicas answers at once, so a new member must catch up with the whole journal.
func TestJoiningMemberNeedsWhatALonePrimaryExposed(t *testing.T) {
	s, j := strictPrimary()
	s.Advance()
	j.offset.Store(50)
	s.Require(Requirement{Token: 2, Members: []Member{memberA}, AckTimeout: time.Second})
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 49})
	require.True(t, s.Advance().Report)
	require.Equal(t, Report{Token: 2}, s.Report(0))
	require.False(t, s.Advance().Report)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 50})
	require.True(t, s.Advance().Report)
	require.Equal(t, Report{Token: 2, Caught: 1}, s.Report(0))
}

func TestMemberIsLateOnlyIfItDelaysAReply(t *testing.T) {
	s, j := strictPrimary(memberA, memberB)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 10})
	s.SetReplica(Replica{ID: 2, Member: memberB, Applied: 10})
	s.Advance()
	j.offset.Store(20) // for example a PING
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 20})
	s.Advance()
	require.Zero(t, s.Report(0).Late)
	require.Zero(t, s.Report(2*time.Second).Late)
	s.EndGoal(Committed)
	require.Zero(t, s.Report(3*time.Second).Late)
	require.Zero(t, s.Report(4*time.Second).Late)
	require.EqualValues(t, 0b10, s.Report(4*time.Second+1).Late)
}

func TestBarrierDelaysReadsOnlyInStrictMode(t *testing.T) {
	s, j := strictPrimary(memberA)
	j.offset.Store(20)
	s.Barrier()
	require.EqualValues(t, 20, s.Least())

	s = NewState(j)
	s.SetFsync(true)
	s.Barrier()
	require.EqualValues(t, NoWait, s.Least())
}

func TestFloorTrailsUncommittedWrites(t *testing.T) {
	s, j := strictPrimary(memberA)
	for _, step := range []struct{ written, acked, want int64 }{{20, 10, 0}, {30, 19, 0}, {40, 25, 20}, {40, 39, 20}, {40, 40, 40}} {
		j.offset.Store(step.written)
		s.SetReplica(Replica{ID: 1, Member: memberA, Applied: step.acked})
		s.Advance()
		require.Equal(t, step.want, s.Floor(step.written), "%+v", step)
	}
	require.EqualValues(t, 50, NewState(j).Floor(50), "async mode")
}
