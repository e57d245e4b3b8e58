package sim

import (
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
)

// This file models CONFIG SET cluster-consistency.

// switchModes switches one node or all nodes at random intervals. When the faults have ended, all nodes get the same mode.
func (w *World) switchModes(r *rng) {
	w.at(r.in(0, pick(r, w.p.T/50, w.p.T, 6*w.p.T)), func() {
		strict, procs := r.pct(60), w.procs
		if w.phase == faulty && r.pct(30) {
			procs = []*proc{pick(r, procs...)}
		}
		for _, p := range procs {
			w.at(r.in(0, w.p.T/20), func() { p.setMode(strict) })
		}
		if w.phase == faulty {
			w.switchModes(r)
		}
	})
}

// setMode does what cluster/node does for a new cluster-consistency. A node that does not run misses the switch.
func (p *proc) setMode(strict bool) {
	if !p.running() || p.cfg.Strict == strict {
		return
	}
	p.w.log("%s switches, strict %v", p, strict)
	p.w.counts.Switches++
	p.cfg.Strict = strict
	p.srv.step(shard.Strict(strict))
	p.input(core.Input{Kind: core.InLocal, Local: new(p.srv.report())})
	p.input(core.Input{Kind: core.InReconfig, Config: new(p.cfg)})
	if strict && p.data.baseless { // see awaitBase
		p.admin(core.Admin{Kind: core.AdminDiscard})
	}
}

// repliesStrictly reports whether a reply that leaves now must be strict. No write runs during a switch.
func (s *server) repliesStrictly() bool {
	return s.p.cfg.Strict && s.state.Admission.Holds&shard.HoldSwitch == 0
}

// electsStrictly reports the mode of p's cluster machine, which follows that of the data side.
func (p *proc) electsStrictly() bool { return p.m.View().Strict }
