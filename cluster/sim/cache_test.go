package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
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
