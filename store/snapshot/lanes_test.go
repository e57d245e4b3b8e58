package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestLanesAlternateAndFinishEverySlotOnce(t *testing.T) {
	var (
		l       lanes
		steps   [slot.Count]int
		stripes = map[slot.Slot]bool{}
	)
	length := func(sl slot.Slot) int { return 1 + int(sl)%7*int(sl%laneCount) }
	for step := 0; !l.finished(); step++ {
		sl, _ := l.next()
		if step < laneCount {
			stripes[sl%laneCount] = true
		}
		steps[sl]++
		if steps[sl] == length(sl) {
			l.slotDone()
		}
	}
	require.Len(t, stripes, laneCount)
	for sl, n := range steps {
		require.Equal(t, length(slot.Slot(sl)), n, "slot %d", sl)
	}
}
