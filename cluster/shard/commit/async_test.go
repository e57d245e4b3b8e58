package commit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// asyncPrimary returns a state that has inherited offset 10 and written up to 100.
func asyncPrimary(members ...Member) (*State, *fakeJournal) {
	j := new(fakeJournal)
	j.offset.Store(10)
	s := NewState(j)
	s.Lead(nil)
	s.SetMinCopies(5) // applies to strict mode only
	s.SetQuorum(Quorum{Healthy: 2, Electable: 2})
	s.Require(Requirement{Token: 1, Members: members, AckTimeout: time.Second})
	s.Advance()
	j.offset.Store(100)
	return s, j
}

func TestAsyncCommitWaitsForExactlyTheMembers(t *testing.T) {
	s, _ := asyncPrimary(memberA)
	require.False(t, s.RepliesWait())
	release(t, s, 100)
	s.Watch(&Waiter{Goal: s.EndGoal(Committed)})
	s.SetReplica(Replica{ID: 1, Applied: 100})
	s.SetReplica(Replica{ID: 2, Member: Member{"a", 2}, Applied: 100})
	require.Empty(t, s.Advance().Done)
	s.SetReplica(Replica{ID: 3, Applied: 1})
	s.SetReplica(Replica{ID: 4, Member: memberB, Applied: 1})
	s.SetReplica(Replica{ID: 5, Member: memberA, Applied: 100})
	require.Len(t, s.Advance().Done, 1)
}

func TestAsyncMemberIsLateOnlyIfItDelaysACommit(t *testing.T) {
	s, j := asyncPrimary(memberA, memberB)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 100})
	s.SetFsync(true)
	j.Need()
	s.Watch(&Waiter{Goal: Goal{Level: Applied, Offset: 100, Replicas: 2}})
	require.Zero(t, s.Report(0).Late)
	require.Zero(t, s.Report(2*time.Second).Late)
	s.Watch(&Waiter{Goal: s.EndGoal(Committed)})
	require.Zero(t, s.Report(3*time.Second).Late)
	s.SetReplica(Replica{ID: 2, Member: memberB, Applied: 99})
	require.Equal(t, Report{Token: 1, Caught: 0b01, Late: 0b10, Slow: 0b10}, s.Report(4*time.Second))

	s.Synced(100)
	s.Require(Requirement{Token: 2, Members: []Member{memberA}, AckTimeout: time.Second})
	require.Len(t, s.Advance().Done, 1)
	s.RemoveReplica(1)
	require.Zero(t, s.Report(5*time.Second).Late)
}

func TestBackgroundCommitKeepsAnAdvancingMember(t *testing.T) {
	s, _ := asyncPrimary(memberA)
	s.Watch(&Waiter{Goal: s.EndGoal(Committed | Background)})
	for i := range int64(5) {
		s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 20 + i})
		require.Zero(t, s.Report(time.Duration(i)*time.Second).Late)
	}
	require.Empty(t, s.Advance().Done)
	require.EqualValues(t, 1, s.Report(5*time.Second).Late)
}

func TestAsyncMemberNeedsOnlyInheritedAndCommittedWrites(t *testing.T) {
	for needed, commits := range map[int64]bool{10: false, 100: true} {
		s, j := asyncPrimary()
		if commits {
			s.Watch(&Waiter{Goal: s.EndGoal(Committed)})
			require.Len(t, s.Advance().Done, 1)
		}
		j.offset.Store(200)
		s.Require(Requirement{Token: 2, Members: []Member{memberA}, AckTimeout: time.Second})
		s.SetReplica(Replica{ID: 1, Member: memberA, Applied: needed - 1})
		require.True(t, s.Advance().Report)
		require.Equal(t, Report{Token: 2}, s.Report(0))
		s.SetReplica(Replica{ID: 1, Member: memberA, Applied: needed})
		require.True(t, s.Advance().Report)
		require.Equal(t, Report{Token: 2, Caught: 1}, s.Report(0))
	}
}

func TestCommitCountsReplicasUntilMembersAreRequired(t *testing.T) {
	for name, c := range map[string]struct {
		replicas []Replica
		want     bool
	}{
		"anonymous member":              {[]Replica{{ID: 1, Applied: 100}}, true},
		"either may be the member":      {[]Replica{{ID: 1, Applied: 100}, {ID: 2, Applied: 1}}, false},
		"outside follower hangs":        {[]Replica{{ID: 1, Member: memberA, Applied: 100}, {ID: 2, Applied: 1}}, true},
		"only the outside follower has": {[]Replica{{ID: 1, Member: memberA}, {ID: 2, Applied: 100}}, false},
	} {
		s, _ := asyncPrimary()
		s.Require(Requirement{})
		s.SetQuorum(Quorum{Healthy: 1, Electable: 1})
		for _, r := range c.replicas {
			s.SetReplica(r)
		}
		_, ended := s.Check(s.EndGoal(Committed))
		require.Equal(t, c.want, ended, name)
	}
}
