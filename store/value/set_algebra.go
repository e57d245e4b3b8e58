package value

import "github.com/sextantdb/sextant/store/value/internal/intset"

// This file builds the results of set algebra in bulk. They have the encoding that adding each member would give.

// stackInts is the default of set-max-intset-entries. Buffers of this size stay on the stack.
const stackInts = 512

// Filter makes the set the members of s for which keep reports true. REQUIRES: the set is new, and Begin was called.
func (e *SetEdit) Filter(s SetView, keep func(member []byte) bool) {
	if compactMax := max(e.limits.SetEntries, e.limits.SetIntset); s.t != nil && s.Len() > compactMax {
		if s = (SetView{t: s.t.filter(keep)}); s.Len() > compactMax {
			e.SetView = s
			return
		}
		keep = anyMember
	}
	s.Each(func(m []byte) bool {
		switch {
		case !keep(m):
		case e.p != nil: // the members of s are distinct, so there is no need to search
			e.appendMember(m)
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
	var own [stackInts]int64
	var union [2 * stackInts]int64
	e.setInts(s.ints.Merge(union[:0], e.ints.AppendTo(own[:0])))
}

// FilterInts makes the set the members of first that all others have or, if common is false, that none of the others
// has. It reports false and does nothing unless first and all others that are not empty are intsets. REQUIRES: the set
// is a new, empty intset.
func (e *SetEdit) FilterInts(first SetView, others []SetView, common bool) bool {
	if first.ints == nil {
		return false
	}
	for _, s := range others {
		if s.ints == nil && s.Len() > 0 {
			return false
		}
	}
	var room [stackInts]int64
	ints := first.ints.AppendTo(room[:0])
	for _, s := range others {
		if s.ints != nil {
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
	if e.ints = intset.FromSorted(e.ints, ints); len(ints) > min(e.limits.SetIntset, intset.MaxLen) {
		e.convert()
	}
}
