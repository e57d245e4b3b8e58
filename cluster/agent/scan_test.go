package agent

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/scancursor"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func emptyStore(t *testing.T) *store.Store {
	data, err := store.New(store.Options{Databases: 1})
	require.NoError(t, err)
	t.Cleanup(func() { data.Close() })
	return data
}

func routesOf(v *topology.View) *routes { return routing(v, EndpointIP, 0, nil).routes.Load() }

func TestScanRunsMatchASlotBySlotWalk(t *testing.T) {
	rnd, data := rand.New(rand.NewPCG(1, 2)), emptyStore(t)
	for range 20 {
		v := testView([]int{1, 3}[rnd.IntN(2)])
		v.OpenSlots = nil
		var open, hidden slot.Set
		owner := uint16(0)
		for s := range slot.Slot(slot.Count) {
			v.Owner[s] = owner
			switch rnd.IntN(500) {
			case 0, 1, 2:
				owner = []uint16{0, 1, 2, topology.NoOwner}[rnd.IntN(4)]
			case 3:
				v.OpenSlots = append(v.OpenSlots, topology.Open{Slot: s})
				open.Add(s)
			case 4:
				hidden.Add(s)
			}
		}
		data.Hide(hidden)
		runs, want := routesOf(v).LocalRuns(), slot.Slot(slot.Count-1)
		for s := want; ; s-- {
			if got := endOfRun(runs, s, data); got != want {
				t.Fatalf("the run from slot %d ends at %d, want %d", s, got, want)
			}
			if s == 0 {
				break
			}
			if o := v.Owner[s]; o == topology.NoOwner || int(o) != v.Me && int(o) != v.Primary || open.Has(s) || hidden.Has(s) {
				want = s - 1
			}
		}
	}
}

func TestScanPageSkipsNoSlotThatLeftMeanwhile(t *testing.T) {
	const first = 100
	for name, test := range map[string]struct {
		change func(*store.Store, *routes) *routes
		next   string
	}{
		"no change":  {func(_ *store.Store, r *routes) *routes { return r }, scancursor.Edge},
		"new routes": {func(_ *store.Store, r *routes) *routes { return routesOf(r.View()) }, startOf(first+1, 0)},
		"hidden slot": {func(s *store.Store, r *routes) *routes {
			s.Hide(slot.SetOf(slot.Range{First: 200, Last: 200}))
			return r
		}, startOf(first+1, 0)},
	} {
		data, r, loads := emptyStore(t), routesOf(&topology.View{Owner: new(topology.SlotTable), Nodes: make([]topology.Node, 1)}), 0
		current := func() *routes {
			loads++
			if loads > 1 {
				return test.change(data, r)
			}
			return r
		}
		c := command.Ctx{Txn: new(store.Txn), Out: new(resp.Writer), Sess: new(session.Session), Host: new(parkHost)}
		c.Txn.Begin(data, 1, first)
		newScanner().page(&c, current, &scanOptions{count: 10}, scancursor.Cursor{Slot: first}, false)
		c.Txn.End()
		var want resp.Writer
		writeScanPage(&want, test.next, nil)
		require.Equal(t, string(want.From(0)), string(c.Out.From(0)), name)
	}
}
