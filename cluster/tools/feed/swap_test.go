package feed

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/store/slot"
)

func TestOnlyTheOwnerOfAllSlotsMaySwapDatabases(t *testing.T) {
	next := func(last slot.Slot) (swaps int, err error) {
		j, pos := serveShards(t, map[string][]byte{"a": journalOf("swapdb 0 1")}, 100)
		pos.Shards[0].Layout.Owned.Set = slot.SetOf(slot.Range{Last: last})
		_, err = cut.Next(pos, j, func(*Effect) error { swaps++; return nil }, 0)
		return swaps, err
	}
	swaps, err := next(slot.Count - 1)
	require.NoError(t, err)
	require.Equal(t, 1, swaps)
	swaps, err = next(slot.Count / 2)
	require.ErrorAs(t, err, new(*GapError))
	require.Zero(t, swaps)
}
