package housekeeping

import "github.com/sextantdb/sextant/store"

const noStripe = -1

// victims chooses the keys that one Evictor evicts, in steps that each need one stripe. It keeps a step until it is taken, so a wait
// for a lock does not change the choice. The Evictor's worker owns it.
type victims struct {
	candidates store.Evictor

	step   victimStep
	stripe int    // that the step needs
	db     int    // for evictKey
	key    []byte // for evictKey; it belongs to candidates
}

type victimStep uint8

const (
	noStep victimStep = iota
	sampleStripe
	evictKey
)

// lockNext finds the next key to evict, and locks its stripe. sampled reports an attempt to sample a stripe. If a lock has failed,
// locked is that stripe, and the next call repeats the step unless take has dropped it. Otherwise locked is noStripe.
func (v *victims) lockNext(host Host, in *Inputs, policy store.Policy) (sampled, found bool, locked int) {
	s := in.Store
	if v.step == noStep && v.candidates.Wants(policy) {
		v.step, v.stripe = sampleStripe, v.candidates.Next(s, policy)
	}
	sampled = v.step == sampleStripe
	if sampled {
		txn := host.LockStripe(v.stripe)
		if txn == nil {
			return sampled, false, v.stripe
		}
		v.candidates.Sample(txn, in.Limits.Samples())
		txn.End()
	}
	if v.step != evictKey {
		db, key, ok := v.candidates.Best()
		if !ok {
			return sampled, false, noStripe
		}
		v.step, v.stripe, v.db, v.key = evictKey, s.Stripe(s.Slot(key)), db, key
	}
	if host.LockStripe(v.stripe) == nil {
		return sampled, false, v.stripe
	}
	return sampled, true, noStripe
}

// take ends the step of lockNext, and returns the key that it has found, if any.
func (v *victims) take() (db int, key []byte) {
	v.step = noStep
	return v.db, v.key
}
