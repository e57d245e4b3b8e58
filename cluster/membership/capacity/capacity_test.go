package capacity

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestRoomAndEviction(t *testing.T) {
	for name, c := range map[string]struct {
		node         Node
		room, evicts int64 // evicts is for 50 more bytes
	}{
		"unlimited":       {Node{Used: 90, Evictable: 80}, math.MaxInt64, 0},
		"enough room":     {Node{Max: 200, Used: 90, Evictable: 80}, 150, 0},
		"noeviction":      {Node{Max: 100, Used: 90}, 10, 0},
		"full cache":      {Node{Max: 100, Used: 100, Evictable: 80}, 40, 50},
		"few volatile":    {Node{Max: 100, Used: 90, Evictable: 10}, 15, 10},
		"above the limit": {Node{Max: 100, Used: 150, Evictable: 20}, 0, 20},
	} {
		require.Equal(t, c.room, c.node.MigrationRoom(), name)
		require.Equal(t, c.evicts, c.node.Evicts(50), name)
	}
}

func TestACopyMayOutgrowAnEmptyCacheByTheAllowance(t *testing.T) {
	for name, c := range map[string]struct {
		node Node
		room int64 // with a reserve of 20
	}{
		"unlimited":            {Node{Used: 99, Evictable: 40}, math.MaxInt64},
		"noeviction":           {Node{Max: 100, Used: 99}, 1},
		"only incoming keys":   {Node{Max: 100, Used: 99, Cache: true}, 6},
		"beyond the allowance": {Node{Max: 100, Used: 106, Cache: true}, 0},
		"keys of its own":      {Node{Max: 100, Used: 99, Evictable: 40, Cache: true}, 21},
	} {
		require.Equal(t, c.room, c.node.CopyRoom(20), name)
	}
}

func TestJobsFitIntoFreeMemoryAndTheAllowance(t *testing.T) {
	for name, c := range map[string]struct {
		node           Node
		room, received int64
		outgrown       bool // by 10 more bytes
	}{
		"unlimited":                     {Node{Used: 900}, math.MaxInt64, 800, false},
		"below the limit":               {Node{Max: 1000, Used: 900, Evictable: 500}, 150, 400, false},
		"within the allowance":          {Node{Max: 1000, Used: 1030, Evictable: 500}, 50, 400, false},
		"imports fill the allowance":    {Node{Max: 1000, Used: 1045, Evictable: 500}, 50, 60, true},
		"own writes fill the allowance": {Node{Max: 1000, Used: 1050, Evictable: 500}, 50, 30, false},
	} {
		require.Equal(t, c.room, c.node.JobRoom(), name)
		require.Equal(t, c.outgrown, c.node.Outgrown(c.received, 10), name)
	}
}

func TestAGrowingJobIsOutgrownBeforeTheNodeEvicts(t *testing.T) {
	for free := int64(0); free < 1000; free += 7 {
		for size := int64(10); size < 1000; size += 13 {
			n, cost := Node{Max: 10000, Used: 10000 - free, Evictable: 5000}, size+size/6
			for received := int64(0); !n.Outgrown(received, size); received += cost {
				limit := n.Max + n.Overdraft(received, size)
				n.Used += cost
				require.LessOrEqual(t, n.Used, limit, "%d bytes free, frames of %d bytes", free, size)
			}
		}
	}
}

func TestSplit(t *testing.T) {
	sizes, slots := []int64{4, 4, 4, 0, 30, 1}, slot.SetOf(slot.Range{Last: 5})
	var got []string
	for _, part := range Split(&slots, func(s slot.Slot) int64 { return sizes[s] }, 10) {
		got = append(got, part.String())
	}
	require.Equal(t, []string{"0-1", "2-3", "4", "5"}, got)
}
