package commit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type fakeHost struct{ written, released, flushes atomic.Int64 }

func (h *fakeHost) Disk() Disk          { return Disk{Enabled: true, Written: h.written.Load()} }
func (h *fakeHost) Release(total int64) { h.released.Store(total) }
func (h *fakeHost) ReportChanged()      {}
func (h *fakeHost) Flush(Level)         { h.flushes.Add(1) }

func newTracker() (*Tracker, *fakeJournal, *fakeHost) {
	j, h := new(fakeJournal), new(fakeHost)
	j.offset.Store(10)
	return NewTracker(j, h), j, h
}

// startWait returns when the wait has ended or is blocked. It must run in a synctest bubble.
func startWait(ctx context.Context, tr *Tracker, level Level) chan error {
	done := make(chan error, 1)
	go func() { done <- tr.Wait(ctx, level) }()
	synctest.Wait()
	return done
}

// Each event is the last missing one in turn. The clock never advances, so a waiter that polled would not return.
func TestWaitEndsWithTheLastEvent(t *testing.T) {
	events := []func(*Tracker, *fakeHost){
		func(tr *Tracker, h *fakeHost) { h.written.Store(10); tr.Wrote() },
		func(tr *Tracker, _ *fakeHost) { tr.Synced(10) },
		func(tr *Tracker, _ *fakeHost) { tr.SetReplica(Replica{ID: 1, Applied: 10}) },
		func(tr *Tracker, _ *fakeHost) { tr.SetQuorum(Quorum{Healthy: 1, Failed: 1, Electable: 2}) },
	}
	for first := range events {
		synctest.Test(t, func(t *testing.T) {
			tr, j, h := newTracker()
			tr.SetFsync(true)
			tr.SetQuorum(Quorum{Healthy: 2, Electable: 2})
			done := startWait(t.Context(), tr, Written|Committed)
			j.offset.Store(20) // later writes are not part of the wait
			for i := range events {
				require.Empty(t, done)
				events[(first+i)%len(events)](tr, h)
				synctest.Wait()
			}
			require.Len(t, done, 1)
			require.NoError(t, <-done)
			require.EqualValues(t, 1, h.flushes.Load())
		})
	}
}

func TestWaitEndsOnDeadlineAndOnDemotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, _, _ := newTracker()
		tr.SetQuorum(Quorum{Healthy: 1, Electable: 1})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		unbounded := startWait(t.Context(), tr, Committed)
		require.ErrorIs(t, tr.Wait(ctx, Committed), context.DeadlineExceeded)
		require.Equal(t, 1, tr.Waiters())
		tr.Follow()
		require.ErrorIs(t, <-unbounded, ErrDemoted)
		require.ErrorIs(t, tr.Wait(t.Context(), Committed), ErrDemoted)
		require.Zero(t, tr.Waiters())
	})
}

func TestMemberBecomesLateAfterTheAckTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, j, _ := newTracker()
		tr.Lead(j.barrier)
		tr.Require(Requirement{Token: 1, Members: []Member{memberA}, AckTimeout: time.Second})
		for range 11 {
			require.Zero(t, tr.Report().Late)
			time.Sleep(100 * time.Millisecond)
		}
		require.EqualValues(t, 1, tr.Report().Late)
	})
}

// The last replica leaves the set while a writer is inside Need, and another writer appends without waiting.
func TestNeedIsNeverBeyondTheLastRelease(t *testing.T) {
	tr, j, h := newTracker()
	tr.Lead(j.barrier)
	tr.Require(Requirement{Token: 1, Members: []Member{memberA}})
	j.onNeed = func() {
		tr.Require(Requirement{Token: 2})
		j.offset.Add(5)
	}
	need := tr.Need()
	require.LessOrEqual(t, need, h.released.Load())
}

func TestAcknowledgementAllocatesNothing(t *testing.T) {
	tr, j, h := newTracker()
	tr.Lead(j.barrier)
	tr.Require(Requirement{Token: 1, Members: []Member{memberA}})
	require.Zero(t, testing.AllocsPerRun(100, func() {
		j.offset.Add(1)
		tr.SetReplica(Replica{ID: 1, Member: memberA, Applied: tr.Need()})
	}))
	require.Equal(t, j.End(), h.released.Load())
}
