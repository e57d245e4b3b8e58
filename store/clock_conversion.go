package store

import "sync/atomic"

// After a switch from AllKeysAdaptive to a policy with LRU times, a background pass converts the access clocks. An entry has no bit
// that tells its format, so the pass skips the clocks that read as an LRU time since the switch. Few stamps do so by chance.

// conversionDelaySeconds is the time allowed between the switch and the first step of the pass.
const conversionDelaySeconds = 10

// clockConversion is the pass for one switch.
type clockConversion struct {
	beganMs atomic.Int64 // the time of the first step
	stripes []stripeConversion
}

type stripeConversion struct {
	cursor stripeCursor // guarded by the stripe's lock
	done   atomic.Bool
}

// planClockConversion starts or cancels the pass when the policy is set.
func (s *Store) planClockConversion(from, to Policy) {
	if to == AllKeysAdaptive || to.LFU() {
		s.conversion.Store(nil)
	} else if from == AllKeysAdaptive {
		s.conversion.Store(&clockConversion{stripes: make([]stripeConversion, len(s.stripes))})
	}
}

// ConvertClocksDue reports whether ConvertClocks has work in a stripe.
func (s *Store) ConvertClocksDue(stripe int) bool {
	c := s.conversion.Load()
	return c != nil && !c.stripes[stripe].done.Load()
}

// ConvertClocks turns about budget access clocks of AllKeysAdaptive into LRU times, and reports whether the stripe has more.
// REQUIRES: the stripe is held.
func (t *Txn) ConvertClocks(stripe, budget int) (more bool) {
	c := t.s.conversion.Load()
	if c == nil {
		return false
	}
	c.beganMs.CompareAndSwap(0, t.now)
	latestMs := t.now + 1000 // another event loop may have read the time later
	recent := (latestMs-c.beganMs.Load())/1000 + conversionDelaySeconds
	more = c.stripes[stripe].cursor.advance(t.s, stripe, budget, func(_ int, b block) int {
		if clock := entryClock(b); lruIdle(clock, latestMs) > recent {
			setEntryClock(b, lruClock(t.now-1000*t.s.density.IdleSeconds(clock, t.now)))
		}
		return 1
	})
	c.stripes[stripe].done.Store(!more)
	return more
}
