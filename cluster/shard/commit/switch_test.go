package commit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSwitchToStrictHoldsReadsUntilTheSetHasTheAsyncWrites(t *testing.T) {
	j := new(fakeJournal)
	s := NewState(j)
	s.Lead(nil)
	s.Require(Requirement{Token: 1, Members: []Member{memberA}, Sure: 1, AckTimeout: time.Second})
	j.offset.Store(20)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 5})
	release(t, s, 20)

	s.Hold(20, j.barrier)
	release(t, s, NoWait)
	require.EqualValues(t, 21, s.Least())
	require.EqualValues(t, 20, s.Floor(20), "a handover needs the async writes")
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 21})
	release(t, s, 21)
}

func TestSwitchToAsyncReleasesRepliesAndKeepsTheBarForNewMembers(t *testing.T) {
	s, j := strictPrimary()
	release(t, s, 10)
	j.offset.Store(20) // committed alone
	s.EndHold()
	require.True(t, s.Leads())
	require.False(t, s.RepliesWait())
	release(t, s, 20)

	s.Require(Requirement{Token: 2, Members: []Member{memberA}, AckTimeout: time.Second})
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 19})
	require.Zero(t, s.Report(0).Caught)
	s.SetReplica(Replica{ID: 1, Member: memberA, Applied: 20})
	require.EqualValues(t, 1, s.Report(0).Caught)
}
