package stream

import (
	"slices"
	"unsafe"
)

// ackScan remembers which entries TrimAcked found pending, so that it does not read them again on every call. Clones do not
// share it.
//
// Invariant: every entry up to through is pending in some group, or is in acked.
type ackScan struct {
	through ID
	acked   index[ID]
	mem     int64 // of acked
}

func (a *ackScan) bytes() int64 {
	if a == nil {
		return 0
	}
	return int64(unsafe.Sizeof(*a)) + a.mem
}

// noteAcked records that a group no longer has id pending.
func (s *Stream) noteAcked(id ID) {
	a := s.scan
	if a == nil || id.Compare(a.through) > 0 {
		return
	}
	if a.acked.n > s.n/8 { // starting over is now as cheap
		s.scan = nil
	} else if _, found := a.acked.seek(id); !found {
		a.acked.insert(0, id, account{heap: &a.mem})
	}
}

func (s *Stream) pending(id ID) bool {
	return slices.ContainsFunc(s.groups, func(g *Group) bool {
		_, found := g.pel.seek(id)
		return found
	})
}

// TrimAcked is Trim for the entries that every group has received and acknowledged. It returns their ids.
func (s *Stream) TrimAcked(t *Trim) []ID {
	if !t.ByID && uint64(s.n) <= t.MaxLen {
		return nil
	}
	sel := selection{trim: *t, left: s.n, last: MaxID, spared: s.pending}
	for _, g := range s.groups {
		if g.Last.Compare(sel.last) < 0 {
			sel.last = g.Last
		}
	}
	if s.scan == nil {
		s.scan = new(ackScan)
	}
	for a := s.scan; ; {
		nd := s.nextToScan()
		if nd == nil || !sel.add(s.readable(nd)) {
			break
		}
		for a.acked.n > 0 && a.acked.first().Compare(sel.seen) <= 0 {
			a.acked.remove(0, place{}, account{heap: &a.mem})
		}
		if sel.seen.Compare(a.through) > 0 {
			a.through = sel.seen
		}
	}
	for _, id := range sel.ids {
		s.Delete(id)
	}
	return sel.ids
}

// nextToScan returns the first node with an entry that may not be pending, or nil.
func (s *Stream) nextToScan() *node {
	a := s.scan
	for ; a.acked.n > 0; a.acked.remove(0, place{}, account{heap: &a.mem}) {
		if it := s.Range(a.acked.first(), a.acked.first(), false); it.Next() {
			return s.nodes.at(it.place)
		}
	}
	if from, ok := a.through.Next(); ok {
		if it := s.Range(from, MaxID, false); it.Next() {
			return s.nodes.at(it.place)
		}
	}
	return nil
}

// selection collects the entries to trim when some must be spared.
type selection struct {
	trim   Trim
	spared func(ID) bool
	last   ID  // all later entries are spared
	left   int // entries that are not selected
	seen   ID  // the last entry that was selected or spared
	ids    []ID
}

// add selects from the next node. It reports false if the trim ends before the node does.
func (sel *selection) add(nd *node) bool {
	t := &sel.trim
	whole := t.ByID && nd.lastID().Compare(t.MinID) < 0 || !t.ByID && uint64(max(sel.left-int(nd.live), 0)) >= t.MaxLen
	if t.Approx && (!whole || t.Limit > 0 && int64(len(sel.ids))+int64(nd.live) > t.Limit) {
		return false
	}
	for at := nd.start(); at != nd.pack.End(); {
		e := nd.read(at)
		at = nd.skip(e)
		if e.flags&flagDeleted != 0 {
			continue
		}
		if t.ByID && e.id.Compare(t.MinID) >= 0 || !t.ByID && uint64(sel.left) <= t.MaxLen || e.id.Compare(sel.last) > 0 {
			return false
		}
		sel.seen = e.id
		if !sel.spared(e.id) {
			sel.ids = append(sel.ids, e.id)
			sel.left--
		}
	}
	return true
}
