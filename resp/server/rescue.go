package server

import (
	"sync/atomic"
	"time"
)

// This file takes the waiting clients away from a loop whose round takes long, so that gathering them does not make them wait for
// another client's command.

const (
	// stallNs is the length from which a round counts as stalled. It is noticed within twice that time.
	stallNs = int64(10 * time.Millisecond)
	// A stalled loop may only be waiting for a CPU, and then another loop would wait too. Its clients therefore move once the process
	// has used stallCPU during the stall, or else after sleepingNs.
	stallCPU   = time.Millisecond
	sleepingNs = int64(100 * time.Millisecond)
)

// stallWatch notices the stalls of one loop. The loop keeps postponing an alarm, so nothing wakes up while its rounds are short.
type stallWatch struct {
	alarm   *stallAlarm  // immutable; nil without a balancer
	armedAt int64        // in Mono; owned by the loop
	began   atomic.Int64 // the start of the running round in Mono, or 0; written by the loop
}

// stalled reports whether the loop's running round has taken too long. Any goroutine.
func (l *Loop) stalled(now int64) bool {
	began := l.watch.began.Load()
	return began != 0 && now-began >= stallNs
}

// arm makes sure that the alarm rings if the round that begins now stalls. It reports whether it has set the alarm.
func (w *stallWatch) arm(now int64) bool {
	if w.alarm == nil || now-w.armedAt < stallNs {
		return false
	}
	w.armedAt = now
	w.alarm.set(time.Duration(2 * stallNs))
	return true
}

func (w *stallWatch) disarm() {
	w.armedAt = 0
	w.alarm.set(0)
}

// guard rescues the clients of l whenever it stalls, until the loop ends.
func (b *balancer) guard(l *Loop) {
	defer b.srv.running.Done()
	for l.watch.alarm.wait() {
		if b.shuffle {
			b.rescue(l)
		}
		began := l.watch.began.Load()
		if _, now := b.srv.opts.Clock(); !l.stalled(now) {
			continue
		}
		var stuck progressWatch
		for cpu, pause := processCPU(), 2*stallCPU; ; pause = time.Duration(stallNs) {
			if stuck.inLongCommand(l) {
				b.longCommand.Store(true)
			}
			time.Sleep(pause) // the end of a round sends no signal
			if l.watch.began.Load() != began {
				break
			}
			if _, now := b.srv.opts.Clock(); now-began >= sleepingNs || processCPU()-cpu >= stallCPU {
				b.rescue(l)
			}
		}
	}
}

// progressWatch tells one long command from a round of many short ones.
type progressWatch struct {
	answer int64         // Loop.lastAnswer at the last look
	since  int64         // when that was first seen, in Mono
	cpu    time.Duration // of the process at that time
}

// inLongCommand reports whether l has completed nothing since an earlier call, for longer than a wait for a CPU explains.
func (w *progressWatch) inLongCommand(l *Loop) bool {
	_, now := l.srv.opts.Clock()
	if answer := l.lastAnswer.Load(); w.since == 0 || answer != w.answer {
		*w = progressWatch{answer: answer, since: now, cpu: processCPU()}
	}
	l.probed.Store(true)
	return now-w.since >= sleepingNs || processCPU()-w.cpu >= time.Duration(stallNs)
}

// rescue moves the released connections of l to other loops. If l is the leader, it also keeps the other loops ticking.
func (b *balancer) rescue(l *Loop) {
	_, now := b.srv.opts.Clock()
	var targets []*Loop
	tick := int64(time.Second) / int64(b.srv.settings.Load().Hz)
	active := b.plan.Load().Active
	for _, other := range b.order {
		if other == l || other.stalled(now) {
			continue
		}
		if len(targets) < active {
			targets = append(targets, other)
		}
		if l == b.order[0] && now-other.Ticked() > tick+stallNs {
			other.requestTick()
		}
	}
	if len(targets) > 0 {
		for i, c := range l.all.snapshot() {
			b.move(c, l, targets[i%len(targets)])
		}
	}
}
