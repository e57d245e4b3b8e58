package liveness

import (
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
)

// This file decides whether a client's request is sent, waits or is dropped. A request is dropped only if the client's input has ended,
// and only between attempts, when it provably has not run. An entry node cannot tell a client that has left from one that has closed
// only its sending side and still reads, so the end of the input counts in two cases:
//
//   - The request has waited for an outage. Its client has usually timed out and sent it again on another connection, so the
//     abandoned attempt must not run after the failover.
//   - It is a blocking pop, which would take an element that no worker receives, or another command that has blocked.

// After an outage, an entry node reads a throttled client's backlog to find the end of its input. A backlog arrives at the speed of the
// network, and a live client's new requests are usually slower. Reading therefore ends when readAheadStep brings less than backlogBytes.
const (
	readAheadStep  = 200 * time.Millisecond
	backlogBytes   = 512 << 10
	readAheadLimit = 2 * time.Second
)

// Kind says how the entry node runs a request.
type Kind uint8

const (
	// Pipelined requests stay on the event loop, which sees the result of each attempt.
	Pipelined Kind = iota
	// Handled requests run in a handler, which may wait for things that the event loop does not see.
	Handled
	// Blocking is Handled for a command that can block for data.
	Blocking
	// Pop is Blocking for a command that removes the data.
	Pop
)

// Action is what an entry node does with a request between two attempts.
type Action uint8

const (
	// Send starts another attempt.
	Send Action = iota
	// Defer sends nothing. The caller asks again later.
	Defer
	// ReadAhead is Defer, but also lets the connection read beyond its input limit.
	ReadAhead
	// Drop ends the request and all later ones of the client.
	Drop
)

// Input is the state of a client's connection between two attempts.
type Input struct {
	Now time.Duration
	// Ended says that the client has closed at least its sending side.
	Ended bool
	// Throttled says that the entry node has stopped reading, so the end of the input may be behind data that is still unsent.
	Throttled bool
	// Buffered is the size of the input that has been read and has not run.
	Buffered int64
	// Outage is the current result of Judge. It matters only with Throttled.
	Outage Outage
	// InFlight says that other requests of the client are unanswered.
	InFlight bool
	// Last says that a failure of the next attempt is final, because the retry time has passed or the entry node is stopping.
	Last bool
}

// Waiter is the state of one client's wait for its oldest unanswered request. Times are on one monotonic clock. The zero value is
// ready. It is not safe for concurrent use.
type Waiter struct {
	kind  Kind
	since time.Duration

	obstacle                  Obstacle
	firstFailure, lastFailure time.Duration // of the consecutive attempts that met obstacle

	outage    bool // it stays set after the outage has ended, because the client may have left just before that
	blocked   bool // the request has found no data
	committed bool // a part of the request has taken effect
	dropped   bool

	readAhead struct {
		began, grewAt time.Duration // began is 0 before the start
		buffered      int64         // at grewAt
	}
}

// Begin starts the wait for the client's next request.
func (w *Waiter) Begin(now time.Duration, kind Kind) {
	*w = Waiter{kind: kind, since: now}
	if kind != Pipelined {
		w.obstacle = Delayed
	}
}

// Answered records the reply to the oldest request. During an outage, the requests that are still in flight continue its wait,
// because a deposed owner may answer one request and decline the next.
func (w *Waiter) Answered(now time.Duration, inFlight bool) {
	if !w.outage || !inFlight {
		w.Begin(now, Pipelined)
	}
}

// Failed records an attempt that did not run.
func (w *Waiter) Failed(now time.Duration, obstacle Obstacle) {
	if obstacle != w.obstacle {
		w.firstFailure = now
	}
	w.obstacle, w.lastFailure = obstacle, now
}

// Blocked records that the request waits for data.
func (w *Waiter) Blocked() { w.blocked = true }

// Committed records that a part of the request has taken effect, so the rest must run too.
func (w *Waiter) Committed() { w.committed = true }

// Judge returns the outage that the request waits for now, and records it. owners are the nodes that the request needs.
func (w *Waiter) Judge(now time.Duration, s *Survey, owners []*topology.Node) Outage {
	wait := Wait{Owners: owners, Obstacle: w.obstacle, Age: now - w.firstFailure}
	if w.obstacle == Refused {
		wait.RefusedFor = w.lastFailure - w.firstFailure
	}
	return w.record(s.Judge(wait))
}

// Stalled records that the request waits for a long hold or for replicas. That is an outage if a node is lost.
func (w *Waiter) Stalled(s *Survey) { w.record(s.Judge(Wait{Obstacle: Held, Age: DelayLimit})) }

func (w *Waiter) record(outage Outage) Outage {
	w.outage = w.outage || outage != NoOutage
	return outage
}

// Age returns how long the request has waited.
func (w *Waiter) Age(now time.Duration) time.Duration { return now - w.since }

// SawOutage reports whether the request has waited for an outage.
func (w *Waiter) SawOutage() bool { return w.outage }

// Dropped reports whether Next or Abandon has dropped the request.
func (w *Waiter) Dropped() bool { return w.dropped }

// Watchful reports whether the end of the input may come to count without a further event. Otherwise Next returns Send, and the
// caller need not ask.
func (w *Waiter) Watchful() bool {
	return !w.committed && (w.outage || w.kind == Blocking || w.kind == Pop)
}

// NeedsClient reports whether the request is dropped if the client's input has ended.
func (w *Waiter) NeedsClient() bool { return w.Watchful() && (w.outage || w.takesOrAwaitsData()) }

func (w *Waiter) takesOrAwaitsData() bool { return w.kind == Pop || w.kind == Blocking && w.blocked }

// Abandon drops the request if it needs its client and the input has ended, and reports whether it did.
func (w *Waiter) Abandon(ended bool) bool {
	abandoned := ended && w.NeedsClient()
	w.dropped = w.dropped || abandoned
	return abandoned
}

// Review is called regularly while an attempt is unanswered. It reports whether to take the attempt back from its owner, so that Next
// can drop the request. outage is the current result of Judge.
func (w *Waiter) Review(outage Outage, ended bool) (recall bool) {
	return ended && w.Watchful() && (outage != NoOutage || w.takesOrAwaitsData())
}

// Next decides about the request between two attempts.
func (w *Waiter) Next(in Input) Action {
	if !w.Watchful() {
		return Send
	}
	if in.InFlight {
		return Defer
	}
	if w.obstacle == NoObstacle { // no attempt has failed, so the owner was only frozen and has resumed
		return Send
	}
	if w.Abandon(in.Ended) {
		return Drop
	}
	if !w.outage || in.Last {
		return Send
	}
	return w.lookForEnd(in)
}

// lookForEnd reads a throttled client's backlog once the outage has ended. Reading earlier would only let a client that is still
// present fill the buffers again.
func (w *Waiter) lookForEnd(in Input) Action {
	r := &w.readAhead
	if r.began != 0 {
		if in.Buffered-r.buffered >= backlogBytes {
			r.grewAt, r.buffered = in.Now, in.Buffered
		}
		full := in.Throttled // the entry node has read as much as it may
		if full || in.Now-r.grewAt >= readAheadStep || in.Now-r.began >= readAheadLimit {
			return Send
		}
		return Defer
	}
	if !in.Throttled {
		return Send
	}
	if in.Outage == Down {
		return Defer
	}
	r.began, r.grewAt, r.buffered = in.Now, in.Now, in.Buffered
	return ReadAhead
}
