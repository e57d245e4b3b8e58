package sim

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
)

// driver performs the effects of one process. It implements outbox.Driver.
type driver struct {
	p   *proc
	run int
}

// alive is false once a trap has ended this process in the middle of its effects.
func (d driver) alive() bool { return d.p.up && d.p.life == d.run && d.p.w.bad == nil }

func (p *proc) queue(e core.Effects) {
	p.wake = e.Wake
	p.w.hash = mix(p.w.hash ^ uint64(p.i) ^ p.m.Hash())
	if e.Save != nil {
		p.unsaved = e.Save.Tok
	}
	if e.Sample {
		p.poke()
	}
	p.outbox.Add(e, nil)
}

func (p *proc) flush() {
	p.outbox.Flush()
	if p.up {
		p.plan()
	}
}

func (d driver) SetLease(l core.Mono) {
	if p := d.p; d.alive() && l != p.lease {
		p.lease = l
		p.w.check.performed(p)
	}
}

func (d driver) Pause(pause core.Pause) {
	if d.alive() {
		d.p.srv.step(shard.Pause(pause))
	}
}

func (d driver) Send(e *core.Envelope) {
	if d.alive() {
		d.p.w.net.send(d.p, e)
	}
}

func (d driver) Save(save *core.Save) {
	p, w := d.p, d.p.w
	if !d.alive() {
		return
	}
	if p.disk.full > w.now {
		w.log("%s: no space left on device", p)
		w.at(0, func() {
			if d.alive() {
				p.input(core.Input{Kind: core.InSaveFailed})
				d.exitAfterLeaving()
			}
		})
		return
	}
	p.disk.write(save)
	var took core.Mono
	if !save.Lazy {
		took = p.r.in(0, w.p.FsyncMax)
		if p.disk.slow > w.now {
			took += p.r.in(p.disk.slowAtLeast, p.disk.slowBy)
		}
	}
	p.busy = w.now + took
	state := p.insp
	w.at(took, func() {
		if save.Lazy && !p.disk.hang.blocksWrites {
			d.saved(save, state)
		} else if d.alive() {
			p.afterDisk(func() { d.saved(save, state) })
		}
	})
}

// exitAfterLeaving ends a process whose save has failed, as the agent does.
func (d driver) exitAfterLeaving() {
	switch p, w := d.p, d.p.w; {
	case !d.alive():
	case p.m.Leaving():
		w.at(w.p.T/100, d.exitAfterLeaving)
	default:
		p.crash(keepStale, 0, false)
		p.revive(max(p.disk.full-w.now, 0)+w.p.T/4, false)
	}
}

// saved completes a save. state is what the machine held when the save began.
func (d driver) saved(save *core.Save, state core.Inspect) {
	p, w := d.p, d.p.w
	if !d.alive() {
		return
	}
	if p.paused > w.now {
		w.at(p.paused-w.now, func() { d.saved(save, state) })
		return
	}
	if save.Lazy {
		d.syncLater()
	} else {
		if p.sprung(buggifySync) { // power fails before the fsync is done
			return
		}
		p.disk.sync()
		p.settled = true
	}
	p.insp, state = state, p.insp
	w.check.saved(p, save)
	p.insp = state
	if !save.Lazy && p.sprung(buggifySave) { // durable, but no message of this process shows it
		return
	}
	if p.unsaved == save.Tok {
		p.unsaved = 0
	}
	p.outbox.Saved()
	if d.alive() {
		p.step(core.Input{Kind: core.InPersisted, Tok: save.Tok})
		p.flush()
	}
}

// syncLater makes a lazy save durable within a second.
func (d driver) syncLater() {
	p := d.p
	if p.lazily {
		return
	}
	p.lazily = true
	p.w.at(core.Second, func() {
		if d.alive() {
			p.lazily = false
			p.afterDisk(func() {
				if p.unsaved == 0 {
					p.disk.sync()
				}
			})
		}
	})
}

func (d driver) Perform(e *core.Effects) {
	p, w := d.p, d.p.w
	if !d.alive() {
		return
	}
	if e.InSync != nil {
		p.srv.require(*e.InSync)
	}
	p.lease = e.Lease
	if e.View != nil {
		p.srv.setView(e.View)
		p.publish(e.View)
		p.srv.monitor.changed()
	}
	if e.Role != nil {
		p.srv.step(shard.Role(*e.Role))
	}
	if e.Pause != nil {
		d.Pause(*e.Pause)
	}
	p.srv.finishLoad()
	if e.HangUp {
		w.net.hangUp(p)
	}
	if e.Peers != nil {
		p.peers = e.Peers
		w.net.dial(p)
	}
	w.check.performed(p)
	for k := range e.Send {
		if env := &e.Send[k]; !env.Early && d.alive() {
			w.net.send(p, env)
			p.springAfter(env.Msg.Kind(), len(e.Send) > 1)
		}
	}
	for _, r := range e.Replies {
		if d.alive() {
			p.replies[r.Tok] = r
		}
		if r.Err != "" {
			w.log("%s replies: %s", p, r.Err)
		}
	}
}

// springAfter sets off a trap that waits for a message of this kind, or for one of several.
func (p *proc) springAfter(k bus.Kind, several bool) {
	trapped := k == bus.KindVoteAck && p.sprung(buggifyVote) || k == bus.KindAcceptAck && p.sprung(buggifyAccept)
	if !trapped && several {
		p.sprung(buggifySend)
	}
}
