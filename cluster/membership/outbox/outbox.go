// Package outbox orders the effects of a cluster machine whose state is saved in the background.
// An effect waits until the saves of its own and all earlier steps are complete. Lease deadlines, urgent
// pauses and urgent messages do not wait, so a slow disk costs no lease. The agent and the simulator share
// this code. It must not know files, sockets or clocks.
package outbox

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// Driver performs effects. Its methods must not call the Outbox.
type Driver interface {
	// Save starts a save. The owner calls Outbox.Saved when it is complete.
	Save(*core.Save)
	// Send sends a message that is Early or Urgent.
	Send(*core.Envelope)
	// SetLease changes the lease deadline between two calls of Perform.
	SetLease(core.Mono)
	// Pause starts or ends a write pause that is Urgent.
	Pause(core.Pause)
	// Perform does everything that is left of a step, in field order.
	Perform(*core.Effects)
}

type step struct {
	number  uint64
	effects core.Effects
	done    func() // may be nil
}

// Outbox is owned by the goroutine that steps the machine.
type Outbox struct {
	driver  Driver
	saving  []step // their saves are in progress
	waiting []step // they follow; their saves will share one fsync
	urgent  []core.Envelope
	pause   *core.Pause // the urgent pause that the next Flush performs, or nil

	steps  uint64   // the number of the last step
	stat   bus.Stat // of the last urgent ping
	statAt uint64   // the number of its step

	performed, latest lease
}

type lease struct {
	tenure   uint64
	deadline core.Mono
}

// follow returns l after a later step has reported next. A lease grows only within its tenure.
func (l lease) follow(next lease) lease {
	if l.tenure != 0 && l.tenure == next.tenure {
		return next
	}
	return lease{l.tenure, min(l.deadline, next.deadline)}
}

// New returns an empty Outbox.
func New(d Driver) *Outbox { return &Outbox{driver: d} }

// Len is the number of steps that have not been performed.
func (o *Outbox) Len() int { return len(o.saving) + len(o.waiting) }

// Add queues the effects of a step. done, if not nil, is called after they have been performed.
func (o *Outbox) Add(e core.Effects, done func()) {
	o.steps++
	o.latest = lease{e.Tenure, e.Lease}
	o.performed = o.performed.follow(o.latest)
	if e.Pause != nil && e.Pause.Urgent {
		o.pause, e.Pause = e.Pause, nil
		dropPauses(o.saving)
		dropPauses(o.waiting)
	}
	held := e.Send[:0:0]
	for _, env := range e.Send {
		if !env.Urgent {
			held = append(held, env)
			continue
		}
		o.urgent = append(o.urgent, env)
		if ping, ok := env.Msg.Body.(*bus.Ping); ok {
			o.stat, o.statAt = ping.Stat, o.steps
		}
	}
	e.Send = held
	if n := len(o.waiting); n > 0 && done == nil && idle(&e) && o.waiting[n-1].effects.Tenure == e.Tenure {
		o.waiting[n-1].effects.Lease = e.Lease // keeps the queue short behind a hung disk
		return
	}
	o.waiting = append(o.waiting, step{o.steps, e, done})
}

func dropPauses(steps []step) {
	for i := range steps {
		steps[i].effects.Pause = nil
	}
}

func idle(e *core.Effects) bool {
	return e.Save == nil && e.InSync == nil && e.View == nil && e.Role == nil && e.Pause == nil && !e.HangUp &&
		e.Peers == nil && len(e.Send) == 0 && len(e.Events) == 0 && len(e.Replies) == 0
}

// Flush performs whatever need not wait, and starts the next save.
func (o *Outbox) Flush() {
	o.driver.SetLease(o.performed.deadline)
	if o.pause != nil {
		o.driver.Pause(*o.pause)
		o.pause = nil
	}
	for len(o.saving) == 0 && len(o.waiting) > 0 && o.waiting[0].effects.Save == nil {
		o.sendEarly(&o.waiting[0].effects)
		o.perform(&o.waiting[0])
		o.waiting = o.waiting[1:]
	}
	for i := range o.urgent {
		o.driver.Send(&o.urgent[i])
	}
	o.urgent = nil
	if len(o.saving) > 0 || len(o.waiting) == 0 {
		return
	}
	o.saving, o.waiting = o.waiting, nil
	save := &core.Save{Lazy: true}
	for i := range o.saving {
		e := &o.saving[i].effects
		o.sendEarly(e)
		if s := e.Save; s != nil {
			if s.All {
				save.All, save.Records = true, nil
			}
			save.Tok, save.Lazy, save.Records = s.Tok, save.Lazy && s.Lazy, append(save.Records, s.Records...)
		}
	}
	o.driver.Save(save)
}

// Saved performs the steps whose save is complete. The owner then gives the machine core.InPersisted and calls Flush.
func (o *Outbox) Saved() {
	for i := range o.saving {
		o.perform(&o.saving[i])
	}
	o.saving = nil
}

func (o *Outbox) sendEarly(e *core.Effects) {
	for i := range e.Send {
		if e.Send[i].Early {
			o.driver.Send(&e.Send[i])
		}
	}
}

func (o *Outbox) perform(s *step) {
	e := &s.effects
	o.performed = lease{e.Tenure, e.Lease}.follow(o.latest)
	e.Lease = o.performed.deadline
	if s.number < o.statAt {
		updatePings(e.Send, o.stat)
	}
	o.driver.Perform(e)
	if s.done != nil {
		s.done()
	}
	*s = step{}
}

// updatePings gives delayed pings the Stat of a ping that has overtaken them. The receiver keeps the last Stat that arrives, so an
// older one would make an election mistake the sender's copy for a shorter or empty one. The machine's messages remain unchanged.
func updatePings(send []core.Envelope, stat bus.Stat) {
	for i, env := range send {
		if old, ok := env.Msg.Body.(*bus.Ping); ok {
			msg, ping := *env.Msg, *old
			ping.Stat = stat
			msg.Body = &ping
			send[i].Msg = &msg
		}
	}
}
