package store

import "github.com/sextantdb/sextant/store/slot"

// stripeCursor is the position of a background pass over all entries of a stripe. Guarded by the stripe's lock.
type stripeCursor struct {
	space, slot int // slot counts the slots of the stripe
	pos         uint64
}

// advance visits entries until their cost reaches budget, and reports whether the pass has more to do.
func (c *stripeCursor) advance(s *Store, stripe, budget int, visit func(space int, b block) (cost int)) (more bool) {
	st := &s.stripes[stripe]
	for ; c.space < len(st.parts); c.space, c.slot, c.pos = c.space+1, 0, 0 {
		for p := st.parts[c.space].Load(); p != nil && c.slot < s.maxPositions(); {
			if budget <= 0 {
				return true
			}
			var next uint64
			if tab := s.table(p, slot.Slot(c.slot<<s.stripeBits|stripe)); tab != nil {
				_, next = st.scanStep(tab, c.pos, 1, func(b block) { budget -= visit(c.space, b) })
			}
			c.pos = next
			if next == 0 {
				c.slot++
			}
		}
	}
	return false
}
