// Package round times the attempts of a Paxos proposer: when it repeats a request, when it gives a phase up, and how long it pauses
// after a lost round. It knows nothing of ballots, answers or clocks.
package round

const (
	// maxTimeoutDoublings bounds the growth of a timeout.
	maxTimeoutDoublings = 4
	// maxPauseDoublings bounds the growth of the pause between rounds.
	maxPauseDoublings = 6
)

// Backoff doubles a timeout for each attempt that has exceeded it, because the disks involved may need longer.
func Backoff[D ~int64](timeout D, attempts int) D {
	return timeout << min(attempts, maxTimeoutDoublings)
}

// Timer is the timing of one proposer, which owns it. D is the proposer's unit of time. The zero value is ready to use.
type Timer[D ~int64] struct {
	began  D // the start of the phase, moved forward by the time that does not count
	sentAt D
	unsent bool // the next call of Resend returns true

	timeouts int // consecutive phases that have run out of time
	losses   int // consecutive lost rounds
}

// Begin starts a phase whose requests the proposer sends now.
func (t *Timer[D]) Begin(now D) { t.began, t.sentAt, t.unsent = now, now, false }

// Elapsed returns the time that the phase has used.
func (t *Timer[D]) Elapsed(now D) D { return now - t.began }

// Exclude keeps d out of the phase's time, because the proposer itself was paused or has waited for its disk.
func (t *Timer[D]) Exclude(now, d D) { t.began = min(t.began+d, now) }

// Resend reports whether the proposer must repeat its requests now. queued is for how long its messages have been waiting for its
// disk. A request that has not left yet is not repeated, or a long wait would end in a burst of copies.
func (t *Timer[D]) Resend(now, every, queued D) bool {
	if age := now - t.sentAt; !t.unsent && (age < every || age <= queued) {
		return false
	}
	t.sentAt, t.unsent = now, false
	return true
}

// ResendNow makes the requests due at once.
func (t *Timer[D]) ResendNow() { t.unsent = true }

// Timeout returns the time that a phase may use: base, doubled after each phase that has timed out.
func (t *Timer[D]) Timeout(base D) D { return Backoff(base, t.timeouts) }

// Expired reports whether the phase has used its time.
func (t *Timer[D]) Expired(now, base D) bool { return t.Elapsed(now) >= t.Timeout(base) }

// TimedOut gives the next phases more time.
func (t *Timer[D]) TimedOut() { t.timeouts++ }

// Lost counts a lost round, and returns the range from which the proposer draws its pause: unit, doubled for each earlier loss, and at
// most limit. With a fixed range, proposers on slow links or disks would keep preempting each other.
func (t *Timer[D]) Lost(unit, limit D) D {
	window := min(unit<<min(t.losses, maxPauseDoublings), limit)
	t.losses++
	return window
}

// Decided follows a decision, after which timeouts and pauses are short again.
func (t *Timer[D]) Decided() { t.timeouts, t.losses = 0, 0 }
