package repl

import (
	"math"
	"sync/atomic"
)

// What the stream has for a replica is written to its connection by the event loop that appended it, once a round: waking
// another goroutine for that costs more than the writing, and on a machine whose cores are all busy the clients pay for it.
// Only when the socket is full the replica's own goroutine takes over, until it has caught up.
//
// It is written before the replies of the round: what a client was told is then in the kernel's hands, on its way to the
// replicas, and is there when this process is killed (not when its machine dies: that is what WAIT and strict mode are for).
// Written behind the replies, when 128 KB or 0.5 ms had gathered, 8 clients lost 16 writes at a kill -9; redis-server 7.0.15
// loses 1 or 2. The price is a tenth to a quarter of the writes per second of a client that is alone with two cores, 5 % with
// pipelines of 16, and nothing with 8 or 50 clients.
//
// Event loops take turns, so none replies while another still has its bytes to send. A TLS connection is always written by the
// replica's goroutine, which leaves microseconds in which a kill -9 loses an acknowledged write.

// baton says who sends to a replica. Whoever finds it taken leaves a note, and who has it looks once more for the stream's
// end before letting it go. So nothing stays behind, and nobody waits.
type baton struct{ state atomic.Int32 }

const (
	batonFree int32 = iota
	batonTaken
	batonNoted // taken, and somebody came meanwhile
)

// take reports whether the caller has it now.
func (b *baton) take() bool {
	for {
		if b.state.CompareAndSwap(batonFree, batonTaken) {
			return true
		}
		if b.state.Load() == batonNoted || b.state.CompareAndSwap(batonTaken, batonNoted) {
			return false
		}
	}
}

// drop gives it back. It reports false, and the caller keeps it, when somebody came meanwhile.
func (b *baton) drop() bool {
	if b.state.CompareAndSwap(batonTaken, batonFree) {
		return true
	}
	b.state.Store(batonTaken)
	return false
}

// Ship sends replicas what the stream has for them. Event loops call it before they send replies; so does everyone else who
// appends. It waits only for another sender's non-blocking write: what a full socket does not take is left to the replica's goroutine.
func (e *Engine) Ship() { e.asPrimary.Ship() }

func (e *primarySide) Ship() {
	list := e.online.Load()
	if list == nil {
		return
	}
	if e.claimGetack() {
		e.getackWanted.Store(true)
	}
	if e.getackWanted.Load() && !e.paused.Load() && e.mayAppendControl() && e.getackWanted.Swap(false) {
		e.Stream.AppendControl(getackBytes)
	}
	end := e.Stream.Offset()
	for _, r := range *list {
		if r.sent.Load() < end {
			r.ship(end)
		}
	}
}

// ship sends what the socket takes up to end. When that is not all, or fails, the replica's goroutine goes on.
func (r *Replica) ship(end int64) {
	if !r.sending.Lead(&r.sent, end) {
		return
	}
	defer r.sending.Done()
	if r.baton.take() && !(r.shipSome(end) && r.baton.drop()) {
		r.goOn <- struct{}{} // has room: only who has the baton sends
	}
}

// handBack sends the rest of the stream and returns the baton to the event loops. It fails if the socket is full.
func (r *Replica) handBack() bool {
	r.sending.Lead(&r.sent, math.MaxInt64) // always leads
	defer r.sending.Done()
	for r.shipSome(r.e.Stream.Offset()) {
		if r.baton.drop() {
			return true
		}
	}
	return false
}

// shipSome is ship with the baton in hand. It reports whether r has what stands before end: what others append meanwhile they send
// themselves, and need not be waited for.
func (r *Replica) shipSome(end int64) bool {
	if r.ended() {
		return false
	}
	for r.sent.Load() < end {
		p, ok := r.cursor.Next()
		if !ok {
			return false
		}
		if p == nil {
			return true
		}
		if r.wire == nil {
			return false
		}
		r.offer(p)
		n, err := r.wire.TryWrite(p)
		r.shipped(n)
		if err != nil || n < len(p) {
			return false
		}
	}
	return true
}

// offer precedes a write of the next bytes of the stream.
func (r *Replica) offer(p []byte) { r.offered.Store(r.sent.Load() + int64(len(p))) }

// shipped books n bytes of the stream as sent.
func (r *Replica) shipped(n int) {
	if n > 0 {
		r.e.Counters.OutputBytes.Add(int64(n))
		r.cursor.Advance(n)
		r.sent.Add(int64(n))
	}
}

// ended reports whether r was dropped.
func (r *Replica) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// follow sends the stream for ever, with the baton in hand at first: whatever the connection does not take at once. It
// returns when r has ended, and nobody else sends any more.
func (r *Replica) follow() {
	for {
		r.stuck.Store(r.wire == nil)
		if r.handBack() {
			select {
			case <-r.goOn:
				continue
			case <-r.done:
				if !r.baton.take() { // who has it sees the note, and then that r has ended
					<-r.goOn
				}
				return
			}
		}
		r.stuck.Store(true)
		r.e.dropIfLagging(r) // who looked before did not hold it against r
		if !r.sendUpTo(math.MaxInt64, new([]byte)) {
			return
		}
	}
}

// sendUpTo sends all there is before end, waiting as long as the other end does not read. It reports false when r has ended.
func (r *Replica) sendUpTo(end int64, buf *[]byte) bool {
	for r.sent.Load() < end {
		p, ok := r.e.tail.next(r.cursor, buf)
		if !ok || r.ended() {
			return false
		}
		if p == nil {
			return true
		}
		p = p[:min(int64(len(p)), end-r.sent.Load())]
		r.offer(p)
		n, err := r.conn.Write(p)
		r.shipped(n)
		if err != nil {
			return false
		}
	}
	return true
}

// lagsLocked reports whether r is to be dropped because it lags more than hard bytes. While event loops send to it what
// they append it does not lag: one write larger than the limit would end every replica else, with an idle connection.
// REQUIRES: e.mu; r has a cursor.
func (r *Replica) lagsLocked(hard int64) bool {
	_, lag := r.cursor.Buffered()
	return hard > 0 && r.stuck.Load() && lag > hard
}

// relistLocked tells Ship who is online. REQUIRES: e.mu.
func (e *primarySide) relistLocked() {
	var list []*Replica
	for _, r := range e.replicas {
		if r.progress.Fed() {
			list = append(list, r)
		}
	}
	if list == nil {
		e.online.Store(nil)
		return
	}
	e.online.Store(&list)
}
