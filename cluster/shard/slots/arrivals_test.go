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
				stored = a.Commit(stored, groups, &Answers{Asked: asked, Drained: first})
			case '#':
				stored = a.Commit(stored, groups, &Answers{Asked: asked})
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
	receipts := a.Commit(topology.Receipts{}, 0, &Answers{})
	require.Equal(t, map[bus.ShardID]slot.Set{formerShard: moved, earlierShard: moved}, receipts.From)
	require.Equal(t, receipts, topology.ParseReceipts(receipts.Words()))
}

func TestAReceiptProvesOnlyInheritedKeysOfItsHistoryStale(t *testing.T) {
	first := slot.SetOf(slot.Range{})
	drained := topology.Lineage{History: topology.ParseHistory("loaded:10,running:50")}
	refilled := topology.Lineage{History: drained.History, Foreign: first}
	for name, c := range map[string]struct {
		source    topology.Lineage // after the move
		origin    string           // of the keys that the source has later
		inherited slot.Set
		stale     bool
	}{
		"the file that the source had loaded":   {drained, "loaded:10", first, true},
		"a file from before the move":           {drained, "running:20", first, true},
		"a newer file than the source had":      {drained, "loaded:11", first, false},
		"a file from after the move":            {drained, "running:51", first, false},
		"a file of another history":             {drained, "other:5", first, false},
		"a file without a position":             {topology.Lineage{History: topology.ParseHistory(",running:50")}, "", first, false},
		"a write since the load":                {drained, "running:20", slot.Set{}, false},
		"the source had keys when it was asked": {refilled, "running:20", first, false},
		"the source did not answer":             {topology.Lineage{}, "running:20", first, false},
	} {
		v := arrivalView('o')
		v.Nodes[0].Ranges = []slot.Range{{Last: 1}}
		a := NewArrivals(v)
		earlier := topology.Receipts{
			From:      map[bus.ShardID]slot.Set{formerShard: slot.SetOf(slot.Range{First: 1, Last: 1})},
			Histories: map[bus.ShardID]topology.History{formerShard: drained.History},
		}
		a.Import(&first, formerShard, nil)
		stored := a.Commit(earlier, 0, &Answers{Lineages: map[bus.ShardID]topology.Lineage{formerShard: topology.ParseLineage(c.source.Words())}})
		holder := topology.Lineage{History: topology.ParseHistory(c.origin), Foreign: first, Inherited: c.inherited}
		receipts := topology.ParseReceipts(a.Valid(stored, 0).Words())
		require.Equal(t, c.stale, receipts.Stale(formerShard, &holder) == first, name)
	}
}
