package maxmemory

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

func TestReserveKeepsItsSecondHalfForSmallHolders(t *testing.T) {
	data, err := store.New(store.Options{})
	require.NoError(t, err)
	t.Cleanup(data.Close)
	var state int64
	var s session.Session
	l := New(Inputs{
		Store: data, Gates: new(gate.Word), Clock: func() int64 { return 1 }, OverNs: new(stat.Counter),
		Other: func() int64 { return 100 << 20 }, Queries: func() int64 { return 0 }, State: func() int64 { return state },
	})
	require.EqualValues(t, minReserve, l.Headroom(&s, 0, minReserve), "there is no limit yet")
	l.Set(Settings{MaxBytes: 1 << 20, Policy: store.NoEviction})
	require.EqualValues(t, minReserve/2, l.Headroom(&s, 0, minReserve))
	require.True(t, l.Full())
	state = minReserve / 2
	require.Equal(t, state, l.ReserveUsed())
	require.Zero(t, l.Headroom(&s, state, 1))
	require.EqualValues(t, minReserve/holderShare, l.Headroom(&s, 0, minReserve))
	state = minReserve
	require.Zero(t, l.Headroom(&s, 0, 1))
}
