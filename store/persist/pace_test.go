package persist

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Delays shorter than a timer can be are waited together, so that they take what was asked for.
func TestShortDelaysGather(t *testing.T) { synctest.Test(t, testShortDelaysGather) }

func testShortDelaysGather(t *testing.T) {
	for micros, keys := range map[int64]int{5000: 1, 1000: 1, 400: 3, 10: 100, -25: 25_000} {
		asked := micros
		p := Pace{Micros: func() int64 { return asked }}
		n := 1
		for ; !p.due(); n++ {
			require.LessOrEqual(t, n, keys, micros)
		}
		require.Equal(t, keys, n, micros)
		owed, began := p.owed, time.Now()
		require.NoError(t, p.wait(context.Background()))
		require.Equal(t, owed, time.Since(began))
		require.Less(t, p.owed, paceLeast)
		asked = 0
		require.False(t, p.due(), "nothing is asked for any more")
	}
	var never Pace
	require.False(t, never.due())
}
