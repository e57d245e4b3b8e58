package value

import "github.com/sextantdb/sextant/store/value/internal/intset"

// This file builds the results of set algebra in bulk. They have the encoding that adding each member would give, and no
// expiry times.

// stackInts is the default of set-max-intset-entries. Buffers of this size stay on the stack.
const stackInts = 512

// fewInts is the size of the buffer for a small set, for which clearing stackInts would cost more than the operation.
const fewInts = 64

// intBuffer returns an empty slice for about n integers. It is inlined, so the array is on the caller's stack.
func intBuffer(n int) []int64 {
	if n <= fewInts {
		return make([]int64, 0, fewInts)
	}
	if n <= stackInts {
		return make([]int64, 0, stackInts)
	}
	return make([]int64, 0, 2*stackInts)
}

// Filter makes the set the members of s for which keep reports true. It calls keep once for each member, in the order of
// Each. REQUIRES: the set is new, and Begin was called.
func (e *SetEdit) Filter(s SetView, keep func(member []byte) bool) {
	if compactMax := max(e.limits.SetEntries, e.limits.SetIntset); s.t != nil && !s.Hides() && s.Len() > compactMax {
		s = (SetView{t: s.t.filter(keep)})
		if s.Len() > compactMax {
			e.SetView = s
			return
		}
		keep = anyMember
	}
	s.Each(func(m []byte) bool {
		switch {
		case !keep(m):
		case e.p != nil: // the members of s are distinct, so there is no need to search
			e.addToPack(m, 0)
		default:
			e.Add(m)
		}
		return true
	})
}

func anyMember([]byte) bool { return true }

// AddAll adds the members of s. REQUIRES: the set is new, and Begin was called.
func (e *SetEdit) AddAll(s SetView) {
	if e.Len() == 0 && s.ints == nil {
		e.Filter(s, anyMember)
		return
	}
	// A merge rewrites the whole result, which does not pay for a much smaller set.
	if e.ints == nil || s.ints == nil || s.Len() < e.Len()/8 {
		s.Each(func(m []byte) bool { e.Add(m); return true })
		return
	}
	own := e.ints.AppendTo(intBuffer(e.ints.Len()))
	e.setInts(s.ints.Merge(intBuffer(len(own)+s.ints.Len()), own))
}

// FilterInts makes the set the members of first that all others have or, if common is false, that none of the others
// has. It reports false and does nothing unless first and all others that are not empty are intsets. REQUIRES: the set
// is a new, empty intset.
func (e *SetEdit) FilterInts(first SetView, others []SetView, common bool) bool {
	if first.ints == nil {
		return false
	}
	for i := range others {
		if s := &others[i]; s.ints == nil && s.Len() > 0 {
			return false
		}
	}
	ints := first.ints.AppendTo(intBuffer(first.ints.Len()))
	for i := range others {
		if s := &others[i]; s.ints != nil {
			ints = s.ints.Filter(ints, common)
		} else if common {
			ints = nil
		}
	}
	e.setInts(ints)
	return true
}

// setInts replaces the members of an intset by ascending, distinct integers.
func (e *SetEdit) setInts(ints []int64) {
	e.ints = intset.FromSorted(e.ints, ints)
	if len(ints) > min(e.limits.SetIntset, intset.MaxLen) {
		e.convert()
	}
}
