package series

import (
	"cmp"
	"hash/maphash"
	"slices"
	"unsafe"
)

// Matcher is a condition on one label.
type Matcher struct {
	Name string
	// Values are sorted, and the label must have one of them. Without any, the label must only exist.
	Values  []string
	Negated bool
}

// Filter selects the series that meet all its conditions.
type Filter []Matcher

// Matches reports whether the filter selects a series with these labels.
func (f Filter) Matches(l Labels) bool {
	return !slices.ContainsFunc(f, func(m Matcher) bool { return m.finds(l) == m.Negated })
}

func (m *Matcher) finds(l Labels) bool {
	for name, value := range l.All() {
		if name == m.Name && m.accepts(value) {
			return true
		}
	}
	return false
}

// Selective reports whether the matcher lists the values of all series that it selects. A Filter needs one such matcher.
func (m Matcher) Selective() bool { return !m.Negated && len(m.Values) > 0 }

// Index finds series by label. The zero value is empty.
type Index struct {
	postings map[uint64][]*Listing // by the hash of a name and a value
	peak     int                   // of len(postings), because a map does not shrink
	bytes    int64                 // without the map
}

// Listing is the entry of one series in an Index.
type Listing struct {
	// Key is immutable, so it can be read without the index's lock.
	Key   string
	terms []term
}

// term is the position of a Listing in one posting list.
type term struct {
	hash uint64
	at   int
}

var labelSeed = maphash.MakeSeed()

func hashLabel(name, value string) uint64 {
	return maphash.Comparable(labelSeed, [2]string{name, value})
}

const (
	pointerBytes = int64(unsafe.Sizeof(uintptr(0)))
	postingBytes = 56 // of a map entry, with the map's spare room
)

func (l *Listing) bytes() int64 {
	return int64(unsafe.Sizeof(*l)) + int64(cap(l.terms))*int64(unsafe.Sizeof(term{}))
}

// Bytes returns the memory of the index.
func (x *Index) Bytes() int64 { return x.bytes + int64(x.peak)*postingBytes }

// Add lists a series under its current key and labels, in place of its earlier listing in x.
func (x *Index) Add(s *Series) {
	x.Remove(s)
	if s.Labels == "" {
		return
	}
	if x.postings == nil {
		x.postings = map[uint64][]*Listing{}
	}
	l := &Listing{Key: s.Key, terms: make([]term, 0, s.Labels.Len())}
	for name, value := range s.Labels.All() {
		hash := hashLabel(name, value)
		old := x.postings[hash]
		if len(old) > 0 && old[len(old)-1] == l { // the pair is repeated
			continue
		}
		l.terms = append(l.terms, term{hash, len(old)})
		x.setPosting(hash, old, append(old, l))
	}
	slices.SortFunc(l.terms, func(a, b term) int { return compareTerm(a, b.hash) })
	s.listing = l
	x.bytes += l.bytes()
}

func compareTerm(t term, hash uint64) int { return cmp.Compare(t.hash, hash) }

// Remove ends the listing of a series, if it has one.
func (x *Index) Remove(s *Series) {
	l := s.listing
	if l == nil {
		return
	}
	for _, t := range l.terms {
		old := x.postings[t.hash]
		end := len(old) - 1
		moved := old[end]
		i, _ := slices.BinarySearchFunc(moved.terms, t.hash, compareTerm)
		moved.terms[i].at, old[t.at] = t.at, moved
		old[end] = nil
		rest := old[:end]
		if len(rest) < cap(rest)/4 {
			rest = slices.Clone(rest)
		}
		x.setPosting(t.hash, old, rest)
	}
	s.listing = nil
	x.bytes -= l.bytes()
	if len(x.postings) == 0 {
		*x = Index{}
	}
}

func (x *Index) setPosting(hash uint64, old, list []*Listing) {
	if len(list) == 0 {
		list = nil
		delete(x.postings, hash)
	} else {
		x.postings[hash] = list
	}
	x.bytes += pointerBytes * int64(cap(list)-cap(old))
	x.peak = max(x.peak, len(x.postings))
}

// Candidates appends the listings of all series that the filter selects, and perhaps of others. A key may be repeated.
func (x *Index) Candidates(dst []*Listing, f Filter) []*Listing {
	hashes, _ := x.rarest(f.Probe())
	for _, hash := range hashes {
		dst = append(dst, x.postings[hash]...)
	}
	return dst
}

// Probe is a Filter in the form that an Index reads: for each selective matcher, the hashes of its name with each value.
type Probe [][]uint64

// Probe hashes the filter once, for use with many indexes.
func (f Filter) Probe() (p Probe) {
	for _, m := range f {
		if !m.Selective() {
			continue
		}
		hashes := make([]uint64, len(m.Values))
		for i, value := range m.Values {
			hashes[i] = hashLabel(m.Name, value)
		}
		p = append(p, hashes)
	}
	return p
}

// rarest returns the matcher with the fewest listings, and their number.
func (x *Index) rarest(p Probe) (hashes []uint64, fewest int) {
	for _, matcher := range p {
		total := 0
		for _, hash := range matcher {
			total += len(x.postings[hash])
		}
		if total == 0 {
			return nil, 0
		} else if hashes == nil || total < fewest {
			hashes, fewest = matcher, total
		}
	}
	return hashes, fewest
}

// Count returns the number of listings that Candidates appends.
func (x *Index) Count(p Probe) int {
	_, n := x.rarest(p)
	return n
}

func (m *Matcher) accepts(value string) bool {
	_, listed := slices.BinarySearch(m.Values, value)
	return listed || len(m.Values) == 0
}
