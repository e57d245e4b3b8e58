package feedserver

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/journal"
)

// primaryView describes a shard that this node leads.
func primaryView() *topology.View {
	return &topology.View{Nodes: []topology.Node{{SlotCount: 1}, {Role: topology.RoleReplica}}}
}

// newPrimary returns a service with a megabyte of committed journal.
func newPrimary() (_ *Service, read func(offset int64) resp.Error) {
	j := journal.New("h", 0, 0, true)
	j.EnableBacklog("")
	s := New(Deps{Journal: j, Leased: func() bool { return true }, Read: func(*journal.Cursor, []byte) bool { return true }})
	d := shared.State{}.Edit()
	d.Set(shared.Archive, entryName, "test")
	s.Accepted(d.State)
	s.SetView(primaryView())
	s.SetTerm(1)
	s.Tick()
	j.AppendControl(make([]byte, 1<<20))
	s.committed.Store(s.horizon())
	return s, func(offset int64) resp.Error {
		_, _, refusal := s.read(bus.ShardID{}.String(), cut.Cursor{History: "h", Offset: offset}, 1)
		return refusal
	}
}

func TestAnOverflowSparesARunningReader(t *testing.T) {
	s, read := newPrimary()
	require.Empty(t, read(500_000))
	s.deps.Journal.PollTail()
	require.True(t, s.deps.Journal.EvictHold(io.ErrShortWrite))
	require.Empty(t, read(500_001))
	require.Equal(t, errTrimmed, read(0))
}

func TestACutInTheFutureCountsAsLag(t *testing.T) {
	s, _ := newPrimary()
	s.mu.report(time.Now().Add(time.Hour), 0, "")
	lag, _ := s.Lag()
	require.Greater(t, lag, time.Minute)
}

func TestAHandoverWaitsOnlyForARecentArchiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newPrimary()
		waits := func() bool {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			s.AwaitArchived(ctx)
			return ctx.Err() != nil
		}
		require.False(t, waits())
		s.mu.report(time.Now(), 0, "")
		require.True(t, waits())
		s.mu.report(time.Now().Add(time.Second), 0, "")
		require.False(t, waits())
	})
}
