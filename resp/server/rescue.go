package server

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/fdwait"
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
	// longCommandNs is how long a command must run during a noticed stall to count as long.
	longCommandNs = 2 * stallNs
)

// stallWatch notices the stalls of one loop. The loop keeps postponing an alarm, so nothing wakes up while its rounds are short.
type stallWatch struct {
	alarm    *fdwait.Alarm // immutable; nil unless the server guards its loops
	armedAt  int64         // in Mono; owned by the loop
	began    atomic.Int64  // the start of the running round in Mono, or 0; written by the loop
	askedAt  atomic.Int64  // when the guard sent a probe that is still unanswered, in Mono, or 0
	askedCPU atomic.Int64  // the CPU time of the process at askedAt; written by the guard
}

// stalled reports whether the loop's running round has taken too long. Any goroutine.
func (l *Loop) stalled(now int64) bool {
	began := l.watch.began.Load()
	return began != 0 && now-began >= stallNs
}

// arm makes sure that the alarm rings if the round that begins now stalls. It reports whether it has set the alarm.
func (w *stallWatch) arm(now int64) bool {
	if now-w.armedAt < stallNs {
		return false
	}
	w.armedAt = now
	w.alarm.Set(time.Duration(2 * stallNs))
	return true
}

func (w *stallWatch) disarm() {
	w.armedAt = 0
	w.alarm.Set(0)
}

// openGuards gives each loop a stall alarm, if others can take over its clients or its inputs.
func (s *Server) openGuards() (err error) {
	mayReadInputs := socketsMove && s.opts.Brisk && len(s.loops) == 1
	if s.balancer == nil && !mayReadInputs {
		return nil
	}
	for _, l := range s.loops {
		if l.watch.alarm, err = fdwait.NewAlarm(); err != nil {
			return err
		}
	}
	return nil
}

// guard rescues the inputs and the clients of l whenever it stalls, until the loop ends.
func (s *Server) guard(l *Loop) {
	defer s.running.Done()
	b := s.balancer
	for l.watch.alarm.Wait() {
		if b != nil && b.shuffle {
			b.rescue(l)
		}
		began := l.watch.began.Load()
		if _, now := s.opts.Clock(); !l.stalled(now) {
			continue
		}
		s.inputs.giveBack(l)
		if b == nil {
			continue
		}
		for cpu, pause := processCPU(), 2*stallCPU; ; pause = time.Duration(stallNs) {
			_, now := b.srv.opts.Clock()
			if l.watch.askedAt.Load() == 0 {
				l.watch.askedCPU.Store(int64(processCPU()))
				l.watch.askedAt.Store(now)
			}
			l.probed.Store(true)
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

// noteCommand is noteProgress after a command. A probe of the guard that only now gets its answer shows how long that command has
// run at least. A wait for the disk or a round of many short commands shows nothing. On the loop only.
func (l *Loop) noteCommand() {
	if l.probed.Load() {
		l.measureCommand()
	}
}

func (l *Loop) measureCommand() {
	asked := l.watch.askedAt.Load()
	l.answerProbe()
	took := l.lastAnswer.Load() - max(asked, l.Mono)
	if asked == 0 || took < longCommandNs {
		return
	}
	// If even the whole process has used little CPU time, the command has mostly waited for a CPU.
	if took >= sleepingNs || int64(processCPU())-l.watch.askedCPU.Load() >= took/2 {
		l.srv.balancer.longCommand.Max(took)
	}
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
