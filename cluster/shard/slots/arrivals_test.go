package slots

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

var thisShard, formerShard, earlierShard = bus.ShardID{1}, bus.ShardID{2}, bus.ShardID{3}

// arrivalView returns a view in which slot 0 is elsewhere (e), importing (i), owned (o) or migrating (m).
func arrivalView(state rune) *topology.View {
	v := &topology.View{Leading: true, Shard: thisShard, Owner: new(topology.SlotTable), Nodes: []topology.Node{{Shard: thisShard}, {Shard: formerShard}}}
	if state == 'e' || state == 'i' {
		v.Owner[0] = 1
	} else {
		v.Nodes[0].Ranges = []slot.Range{{}}
	}
	if state == 'i' || state == 'm' {
		v.OpenSlots = []topology.Open{{Importing: state == 'i'}}
		v.Opened.Add(0)
	}
	return v
}

func TestReceiptsFollowTheHistoryOfASlot(t *testing.T) {
	// The term begins at the first view. "?" asks the former owner, which then has no key ("!") or has some ("#"). "a" completes an
	// atomic job, "r" restarts the term in the same view, and "g" changes the key groups.
	for history, want := range map[string]bool{
		"eio?!":      true,
		"eio?!ro":    true,
		"eoa?!":      true,
		"ioeio?!":    true,
		"eio?#":      false,
		"eo?!":       false,
		"io?!":       false,
		"eio?mo!":    false,
		"eio?!mo":    false,
		"eio?!mo?!":  false,
		"eio?!eo":    false,
		"eio?!mro?!": false,
		"eio?!g":     false,
		"eoaeo?!":    false,
		"eoeao?!":    false,
	} {
		a, first := NewArrivals(arrivalView(rune(history[0]))), slot.SetOf(slot.Range{})
		var stored topology.Receipts
		var asked map[bus.ShardID]slot.Set
		var groups uint64
		for _, step := range history[1:] {
			switch step {
			case '?':
				asked = a.Pending()
			case '!':
				stored = a.Commit(stored, groups, asked, &first)
			case '#':
				stored = a.Commit(stored, groups, asked, new(slot.Set))
			case 'a':
				a.Import(&first, formerShard, nil)
			case 'r':
				a = NewArrivals(a.last)
			case 'g':
				groups++
			default:
				a.SetView(arrivalView(step))
			}
		}
		require.Equal(t, want, a.Valid(stored, groups).From[formerShard] == first, history)
	}
}

func TestAnAtomicJobPassesOnTheReceiptsOfItsSlots(t *testing.T) {
	a, moved, both := NewArrivals(arrivalView('o')), slot.SetOf(slot.Range{}), slot.SetOf(slot.Range{Last: 1})
	a.Import(&moved, formerShard, map[bus.ShardID]slot.Set{earlierShard: both, thisShard: both})
	receipts := a.Commit(topology.Receipts{}, 0, nil, nil)
	require.Equal(t, map[bus.ShardID]slot.Set{formerShard: moved, earlierShard: moved}, receipts.From)
	require.Equal(t, receipts.From, topology.ParseReceipts(receipts.Words()))
}
