package ft

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// snapshot is the documents of an index that are in a Scope at one moment. It belongs to one goroutine.
type snapshot struct {
	meter
	index   *Index
	version uint64
	stored  int // the documents of the index, also those out of scope
	// The first indexed views are those of the index. The others hold current copies of hashes with expired fields.
	views   []view
	indexed int
	doc     Document // the last one that was loaded
}

func (s *snapshot) take(x *Index, sc Scope) {
	s.index, s.Scope = x, sc
	x.mu.RLock()
	s.version, s.views = x.version, make([]view, 0, len(x.parts))
	var filter *slotFilter
	if sc.Slots != nil {
		filter = newSlotFilter(sc.Slots, &x.occupied)
	}
	for _, p := range x.parts {
		v := p.view
		s.stored += v.count
		if v.count == 0 {
			continue
		}
		p.shared.Store(true)
		if v.open != nil {
			c := *v.segment
			c.numbers, c.sortKeys, v.segment = slices.Clone(c.numbers), slices.Clone(c.sortKeys), &c
		}
		s.views = append(s.views, v)
	}
	x.mu.RUnlock()
	s.indexed = len(s.views)
	var stale []hit
	for i := 0; i < s.indexed && s.spend(s.views[i].count) == nil; i++ {
		if filter != nil {
			filter.apply(&s.views[i])
		}
		stale = s.views[i].restrict(sc, stale)
	}
	s.reload(stale)
}

// restrict excludes the documents that are expired or not admitted. It moves those with expired fields to stale.
func (v *view) restrict(sc Scope, stale []hit) []hit {
	before := v.count
	exclude := func(doc int, _ float64) {
		if v.live.has(doc) {
			if v.count == before {
				v.live = slices.Clone(v.live)
			}
			v.exclude(doc)
		}
	}
	if sc.Admit != nil {
		for doc := range v.live.all {
			if !sc.Admit(v.keys.at(doc)) {
				exclude(doc, 0)
			}
		}
	}
	v.numbers[expiryColumn].between(1, float64(sc.Now-1), exclude)
	v.numbers[staleColumn].between(1, float64(sc.Now-1), func(doc int, _ float64) {
		if v.live.has(doc) && sc.Load != nil {
			exclude(doc, 0)
			stale = append(stale, hit{view: v, doc: doc})
		}
	})
	return stale
}

// reload indexes the current values of documents for this snapshot alone, under their old versions.
func (s *snapshot) reload(stale []hit) {
	slices.SortFunc(stale, func(a, b hit) int { return cmp.Compare(a.entry().version, b.entry().version) })
	for batch := range slices.Chunk(stale, openDocs) {
		fresh := newSegment(s.index.def)
		for _, h := range batch {
			if before := fresh.size(); s.load(h.key(), h.entry().slot, nil) && s.index.def.admits(&s.doc) {
				fresh.add(s.index.def, &s.doc, h.entry().version, s.index.hash(s.doc.data))
				s.hold(fresh.size() - before)
			}
		}
		if len(fresh.docs) > 0 {
			s.views = append(s.views, newPart(fresh).view)
		}
	}
}

// load extracts a key into s.doc, and reports whether it has the index's type. It calls read, if set, under the same lock.
func (s *snapshot) load(key []byte, at slot.Slot, read func(Source)) bool {
	s.doc.exists = false
	if s.spend(256+len(s.doc.data)) != nil {
		return false
	}
	s.Load(key, func(src Source) {
		s.index.def.Extract(&s.doc, key, at, src)
		if s.doc.exists && read != nil {
			read(src)
		}
	})
	return s.doc.exists && s.doc.err == nil
}

// locate returns the view and the number of a document, if it is in the snapshot.
func (s *snapshot) locate(version uint64) (i, doc int, found bool) {
	i = sort.Search(s.indexed, func(i int) bool { return s.views[i].lastVersion() >= version })
	for ; i < len(s.views); i = max(i+1, s.indexed) {
		doc, found = s.views[i].find(version)
		if found && s.views[i].live.has(doc) {
			return i, doc, true
		}
	}
	return 0, 0, false
}

// seekTerm returns the first term that is not less than term. REQUIRES: the segment is packed.
func (s *segment) seekTerm(term string) int {
	return sort.Search(len(s.terms.ends), func(i int) bool { return string(s.terms.at(i)) >= term })
}

// lookup returns the postings of a term. They may include documents that are newer than the view.
func (s *snapshot) lookup(v *view, term string) postingList {
	if v.open != nil {
		s.index.mu.RLock()
		defer s.index.mu.RUnlock()
		if i, found := v.open.ids[term]; found {
			return v.list(int(i))
		}
	} else if i, found := v.table.find(&v.terms, term); found {
		return v.list(i)
	}
	return nil
}

// scanTerms visits the terms of live documents that have a prefix, and whose rest passes accept if that is set.
func (s *snapshot) scanTerms(v *view, prefix string, accept func([]byte) bool, visit func(i int, term []byte)) {
	i := 0
	if v.open == nil {
		i = v.seekTerm(prefix)
	}
	for ; i < len(v.terms.ends); i++ {
		term := v.terms.at(i)
		prefixed := hasPrefix(term, prefix)
		if s.spend(len(term)) != nil || !prefixed && v.open == nil {
			return
		}
		if prefixed && (accept == nil || accept(term[len(prefix):])) && s.list(v, i).documents(v, 1) > 0 {
			visit(i, term)
		}
	}
}

func hasPrefix(term []byte, prefix string) bool {
	return len(term) >= len(prefix) && string(term[:len(prefix)]) == prefix
}

// list is lookup by the number of a term.
func (s *snapshot) list(v *view, term int) postingList {
	if v.open != nil {
		s.index.mu.RLock()
		defer s.index.mu.RUnlock()
	}
	return v.list(term)
}

// Keys yields the keys of the documents, regardless of the deadline. The caller may write to the index meanwhile.
func (x *Index) Keys(sc Scope) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var s snapshot
		s.take(x, Scope{Slots: sc.Slots, Now: sc.Now})
		for _, v := range s.views {
			for doc := range v.live.all {
				if !yield(v.keys.at(doc)) {
					return
				}
			}
		}
	}
}

// TagValues returns the distinct tags of a field, sorted.
func (x *Index) TagValues(field string, sc Scope) ([]string, error) {
	f := x.def.field(field)
	if f == nil {
		return nil, resp.Error("No such field")
	} else if f.Type != Tag {
		return nil, resp.Error("Not a tag field")
	}
	var s snapshot
	s.take(x, sc)
	tags, prefix := map[string]bool{}, f.term(tagTerm)
	for i := range s.views {
		s.scanTerms(&s.views[i], prefix, func(tag []byte) bool { return !tags[string(tag)] }, func(_ int, term []byte) {
			tags[string(term[len(prefix):])] = true
			s.hold(mapEntryBytes + len(term))
		})
	}
	return slices.Sorted(maps.Keys(tags)), s.err
}
