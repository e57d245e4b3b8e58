package snapshot

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestYielderOffersLessOftenAfterLongWaits(t *testing.T) {
	const step, steps = 10 * time.Microsecond, 6000
	for wait, want := range map[time.Duration]int{0: 1200, 100 * time.Microsecond: 300, 3 * time.Millisecond: 10} {
		synctest.Test(t, func(t *testing.T) {
			offers := 0
			y := yielder{giveWay: func() { offers++; time.Sleep(wait) }}
			for range steps {
				y.offer()
				time.Sleep(step)
			}
			require.Equal(t, want, offers, "with waits of %v", wait)
		})
	}
}

func TestWalkerAndReaderOfABackgroundSnapshotOfferTheirCPUs(t *testing.T) {
	sp, err := NewSource(newStore(t)).Begin(ForSave, nowMs, Options{}, nil)
	require.NoError(t, err)
	require.NoError(t, sp.Read(t.Context(), true, func(in *Stream) error {
		in.Rest()
		require.NotZero(t, in.yielder.next, "the reader")
		_, err := read(t, in)
		return err
	}))
	require.NotZero(t, sp.yielder.next, "the walker")
}
