package scripts

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// Holder is one worker's use of the Token. A script takes the Token before its stripes, and releases it after them.
// The worker's goroutine owns the Holder.
type Holder struct {
	// Immutable.
	monitor *Monitor

	held      Mode // by the running request, or 0
	noScripts bool // it holds the Token as NoScripts
	waiting   bool // a place has failed or queued set
	places    [3]place
	stripes   []int // see NoteLocked
}

// place is the worker's place in the queue for one Mode.
type place struct {
	waiter *Waiter
	failed bool // a request has yielded in this round
	queued bool // EndRound has put it in the queue
}

// NewHolder returns a Holder. Any goroutine may call wake, which must start a round of the worker's loop.
func NewHolder(m *Monitor, wake func()) Holder {
	h := Holder{monitor: m}
	for i, mode := range [...]Mode{Exclusive, Shared, NoScripts} {
		h.places[i].waiter = &Waiter{Mode: mode, Wake: wake}
	}
	return h
}

func (h *Holder) place(mode Mode) *place {
	i := 0
	for h.places[i].waiter.Mode != mode {
		i++
	}
	return &h.places[i]
}

func (h *Holder) try(mode Mode) bool { return h.monitor.token.Take(h.place(mode).waiter) }

// Held returns the Mode of the running request, or 0.
func (h *Holder) Held() Mode { return h.held }

// Take takes the Token for the running request. If it fails, the worker must repeat the request when it is woken.
func (h *Holder) Take(mode Mode) bool {
	if !h.try(mode) {
		h.waitFor(mode)
		return false
	}
	h.held = mode
	return true
}

func (h *Holder) waitFor(mode Mode) { h.place(mode).failed, h.waiting = true, true }

// Waiting reports whether a request has failed to get the Token or admission, in this round or the previous one.
func (h *Holder) Waiting() bool { return h.waiting }

// Futile reports whether a request can leave out its attempt, because another has failed in this round for a reason that applies to it.
// mode is 0 if it needs only stripes.
func (h *Holder) Futile(mode Mode, nowMs int64) bool {
	if mode != 0 {
		return h.place(mode).failed
	}
	return h.place(NoScripts).failed && h.Excluded(nowMs)
}

// TakeInBackground takes the Token as Shared for a worker without a loop. A replayed script does not wait for it, because the loops
// may be waiting for the replay to stop.
func (h *Holder) TakeInBackground(replayed bool) {
	if replayed {
		h.monitor.token.Force()
	} else if !h.try(Shared) {
		h.poll(Shared, func() bool { return false })
	}
	h.held = Shared
}

// poll takes the Token for a caller that cannot yield. It returns false once giveUp does.
func (h *Holder) poll(mode Mode, giveUp func() bool) bool {
	t, waiter := &h.monitor.token, h.place(mode).waiter
	defer func() { t.Leave(waiter, h.monitor.clock()) }()
	for wait := calls.MinBackoff; !giveUp(); wait = min(2*wait, calls.MaxBackoff) {
		t.Join(waiter, h.monitor.clock())
		time.Sleep(wait) // only a loop in its poller can be woken
		if t.Take(waiter) {
			return true
		}
	}
	return false
}

// NoteLocked records for Monitor.HoldsStripe that the running script has the stripes of slots until Release. It does nothing if the
// request does not hold the Token.
func (h *Holder) NoteLocked(s *store.Store, slots ...slot.Slot) {
	for _, at := range slots {
		if stripe := s.Stripe(at); h.held != 0 && !slices.Contains(h.stripes, stripe) {
			h.stripes = append(h.stripes, stripe)
			h.monitor.stripes[stripe].Add(1)
		}
	}
}

// Release gives back what the running request holds.
func (h *Holder) Release() {
	for _, stripe := range h.stripes {
		h.monitor.stripes[stripe].Add(-1)
	}
	h.stripes = h.stripes[:0]
	if h.held == Exclusive {
		h.monitor.exclusiveMs.Store(0)
	}
	h.monitor.token.Release(h.held)
	h.held = 0
}

// AdmitUntil lets other workers use the stripes that the running script has not locked, while their clock is not past nowMs.
// REQUIRES: Held is Exclusive.
func (h *Holder) AdmitUntil(nowMs int64) { h.monitor.exclusiveMs.Store(nowMs) }

// AdmitNone is for a script whose progress a client may see, for example in a message. That client must not read a key that the script
// has yet to write. REQUIRES: Held is Exclusive.
func (h *Holder) AdmitNone() { h.AdmitUntil(-1) }

// Excluded reports whether another worker's Exclusive script keeps this one from all stripes. Work that runs beside the script counts
// as done before it, so it must not have a later time: a script's clock stands still, and decides which keys have expired. During
// CLIENT PAUSE, a read must not see a key change.
func (h *Holder) Excluded(nowMs int64) bool {
	until := h.monitor.exclusiveMs.Load()
	return until != 0 && h.held == 0 && (nowMs > until || h.monitor.gates.Closed()&gate.Pause != 0)
}

// admissionSpins is how often AwaitAdmission looks. Most scripts end sooner than a thread wakes up.
const admissionSpins = 1 << 14

// AwaitAdmission reports whether Excluded has ended. With spin, it waits some microseconds, unless that has failed in this round.
// After a failure the worker is woken between two scripts.
func (h *Holder) AwaitAdmission(nowMs int64, spin bool) bool {
	for i := 0; spin && i < admissionSpins && !h.place(NoScripts).failed; i++ {
		if !h.Excluded(nowMs) {
			return true
		}
	}
	h.waitFor(NoScripts)
	return false
}

// PauseScripts asks for a moment without scripts, if another worker runs one. The worker is woken then.
func (h *Holder) PauseScripts() {
	if h.held == 0 && h.monitor.Running() > 0 {
		h.waitFor(NoScripts)
	}
}

// TryNoScripts reports whether no script runs. Then none starts until AllowScripts. REQUIRES: Held is 0.
func (h *Holder) TryNoScripts() bool {
	h.noScripts = h.noScripts || h.try(NoScripts)
	return h.noScripts
}

// AwaitNoScripts is TryNoScripts that blocks until giveUp returns true.
func (h *Holder) AwaitNoScripts(giveUp func() bool) bool {
	h.noScripts = h.TryNoScripts() || h.poll(NoScripts, giveUp)
	return h.noScripts
}

// AllowScripts undoes TryNoScripts, if that is in effect.
func (h *Holder) AllowScripts() {
	if h.noScripts {
		h.noScripts = false
		h.monitor.token.Release(NoScripts)
	}
}

// EndRound keeps the loop in the queue while its requests yield, and wakes the next waiter. A worker without a loop calls it after a request.
func (h *Holder) EndRound() {
	t := &h.monitor.token
	if !h.waiting {
		if t.Queued() {
			t.Pass(h.monitor.clock())
		}
		return
	}
	h.waiting = false
	for i := range h.places {
		switch p := &h.places[i]; {
		case p.failed:
			p.failed, p.queued, h.waiting = false, true, true
			t.Join(p.waiter, h.monitor.clock())
		case p.queued:
			p.queued = false
			t.Leave(p.waiter, h.monitor.clock())
		}
	}
}
