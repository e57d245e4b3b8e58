package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/store/slot"
)

// The primary fails while its replica, which has a whole earlier copy, receives a full sync.
func TestFailoverOfACacheDuringAFullSync(t *testing.T) {
	for name, test := range map[string]struct {
		tune      func(*Params)
		meanwhile func(o operator, primary *proc)
		takesOver bool
	}{
		"without files":               {takesOver: true},
		"with save points":            {tune: func(p *Params) { p.persistence = savePoints }},
		"in strict mode":              {tune: func(p *Params) { p.Strict = true }},
		"after a SAVE":                {meanwhile: func(_ operator, primary *proc) { primary.saveNow() }},
		"with a copy that is too old": {meanwhile: func(o operator, _ *proc) { o.w.run(o.w.p.MaxDataAge) }},
		"after a slot has moved": {meanwhile: func(o operator, primary *proc) {
			last := primary.view.Nodes[primary.view.Me].Ranges[0].Last
			o.call(primary, core.Admin{Kind: core.AdminDelSlots, Slots: []slot.Slot{last}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			o := sixNodes(t, func(p *Params) {
				p.Strict, p.persistence, p.MaxDataAge, p.ClientEvery = false, memoryOnly, 10*p.T, 1000*core.Second
				if test.tune != nil {
					test.tune(p)
				}
			})
			w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
			primary.data.write(0, 1)
			w.run(w.p.T)
			replica.data.slowSync = 100 * w.p.T
			replica.data.unlink()
			primary.data.write(0, 2)
			w.run(w.p.T)
			if test.meanwhile != nil {
				test.meanwhile(o, primary)
			}
			w.run(w.p.T)
			primary.kill(true)
			require.Equal(t, test.takesOver, w.until(w.p.T*3/2, replica.serves))
			require.Equal(t, test.takesOver, w.until(4*w.p.T, replica.serves))
			require.Equal(t, uint64(1), replica.data.kv[0])
			require.Nil(t, w.bad)
		})
	}
}

// The replica falls behind while clients write, and the primary then hangs with its data. Only the checker judges the election.
func TestCacheIsNotGivenUpForACopyBeforeItsSnapshotOrMove(t *testing.T) {
	for name, meanwhile := range map[string]func(operator, *proc){
		"neither":  nil,
		"snapshot": func(_ operator, primary *proc) { primary.saveNow() },
		"move": func(o operator, primary *proc) {
			o.call(primary, core.Admin{Kind: core.AdminDelSlots, Slots: []slot.Slot{1}})
			o.call(o.w.procs[1], core.Admin{Kind: core.AdminAddSlots, Slots: []slot.Slot{1}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := sixNodes(t, func(p *Params) { p.Strict, p.persistence, p.MaxDataAge = false, memoryOnly, 20*p.T })
			w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
			replica.data.slowSync = 100 * w.p.T
			replica.data.unlink()
			w.run(3 * w.p.T)
			if meanwhile != nil {
				meanwhile(o, primary)
			}
			w.run(3 * w.p.T)
			require.NotNil(t, firstOwed(replica.data.lacks(primary.data.last)))
			primary.paused = w.now + 100*w.p.T
			w.run(5 * w.p.T)
			require.Nil(t, w.bad)
			if meanwhile == nil {
				require.True(t, replica.serves())
			}
		})
	}
}

// A key group moves between two shards while their replicas are behind, and then a primary hangs. Only the checker judges the election.
func TestCacheIsNotGivenUpForACopyBeforeAMoveOfKeyGroups(t *testing.T) {
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			o := sixNodes(t, func(p *Params) {
				p.Strict, p.persistence, p.MaxDataAge, p.sharedState, p.keyGroups = false, memoryOnly, 100*p.T, true, true
			})
			w := o.w
			w.home = w.procs[0].view.Cluster
			w.startKeyGroups()
			w.groups.lasting = true
			owner := func(at slot.Slot) int {
				return slices.IndexFunc(w.procs, func(p *proc) bool { return p.serves() && p.view.MyShardOwns(at) })
			}
			source := owner(slot.OfString(groupedKey))
			name := w.groups.names[slices.IndexFunc(w.groups.names, func(name string) bool { return owner(slot.OfString(name)) != source })]
			failing := map[string]int{"source": source, "target": owner(slot.OfString(name))}[side]
			primary, replica := w.procs[failing], w.procs[failing+3]
			w.run(3 * w.p.T)
			replica.data.slowSync = 1000 * w.p.T
			replica.data.unlink()
			w.run(3 * w.p.T)
			require.NotNil(t, firstOwed(replica.data.lacks(primary.data.last)))

			edit := func(*slot.Groups) (*slot.Groups, error) { return keygroup.Add(nil, []string{name, groupedKey}) }
			for i := 0; i < 5 && w.groups.copies[slot.OfString(name)] <= 0; i++ { // a move can fail at random
				primary.srv.shared.groups.submit(keygroup.Propose(primary.view, edit, name))
				w.run(5 * w.p.T)
			}
			require.Positive(t, w.groups.copies[slot.OfString(name)], "the key has moved")
			primary.paused = w.now + 100*w.p.T
			w.run(5 * w.p.T)
			require.Nil(t, w.bad)
		})
	}
}

// The first primary hangs and is replaced. It returns, and its successor hangs in turn. Only the checker judges the second election.
func TestCacheIsNotGivenUpForItsDeposedPrimary(t *testing.T) {
	for _, replicated := range []bool{false, true} {
		t.Run(fmt.Sprint("replicated=", replicated), func(t *testing.T) {
			o := sixNodes(t, func(p *Params) { p.Strict, p.persistence, p.MaxDataAge = false, memoryOnly, 20*p.T })
			w, deposed, successor := o.w, o.w.procs[3], o.w.procs[0]
			o.call(deposed, core.Admin{Kind: core.AdminFailover}) // it has been a replica too
			w.run(w.p.T)
			require.True(t, deposed.serves())
			deposed.paused = w.now + 4*w.p.T
			require.True(t, w.until(3*w.p.T, successor.serves))
			if replicated {
				w.run(4 * w.p.T)
				deposed.data.unlink()
			}
			deposed.data.slowSync = 100 * w.p.T
			w.run(5 * w.p.T)
			require.NotNil(t, firstOwed(deposed.data.lacks(successor.data.last)))

			successor.paused = w.now + 5*w.p.T
			w.run(8 * w.p.T)
			require.Nil(t, w.bad)
			require.Equal(t, replicated, deposed.serves())
			require.Equal(t, !replicated, successor.serves())
		})
	}
}
