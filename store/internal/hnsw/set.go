// Package hnsw stores vector sets: named vectors with attributes, indexed by a hierarchical navigable small world graph. It knows
// neither commands nor the RDB format.
//
// Elements have the IDs 0 to Len-1. Every link has a reverse link, as Redis requires of a set that it loads. The effect of an
// operation depends only on the elements, their order and their links, so copies of a set stay identical under the same writes.
package hnsw

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// Limits of a set.
const (
	MaxDim        = 1 << 16
	MaxProjection = 1 << 24 // entries of the matrix
	MinM          = 4
	MaxM          = 4096
	MaxLevel      = 16
	MaxLen        = math.MaxInt32
	// MaxPutCost bounds PutCost. It admits the default M and effort at any dimension.
	MaxPutCost = 1 << 30
)

var (
	errConfig     = errors.New("the dimensions, the quantization or M are out of range")
	errProjection = errors.New("the projection matrix has the wrong size")
)

// Config holds the parameters that are fixed when a set is created.
type Config struct {
	Dim          int // of the stored vectors
	InputDim     int // before projection; 0 if the set has no projection
	Quantization Quantization
	M            int // links per element and layer; twice as many in layer 0
}

// NewConfig checks the parameters of a set against the limits.
func NewConfig(dim, inputDim, quantization, m uint64) (Config, error) {
	if dim == 0 || dim > MaxDim || inputDim > MaxDim || dim*inputDim > MaxProjection || quantization > uint64(Binary) || m < MinM || m > MaxM {
		return Config{}, errConfig
	}
	return Config{int(dim), int(inputDim), Quantization(quantization), int(m)}, nil
}

// MatrixBytes is the serialized size of the projection matrix.
func (c Config) MatrixBytes() int { return 4 * c.Dim * c.InputDim }

// Degree is the number of links that an element aims not to exceed in a layer.
func (c Config) Degree(layer int) int {
	if layer == 0 {
		return 2 * c.M
	}
	return c.M
}

// ID is the position of an element. Removing an element gives its ID to the last one.
type ID = uint32

// Set is a vector set. Reads may run concurrently with each other. Vectors, labels and links are in separate blocks, so that
// a write after Clone copies little more than the links that it changes.
type Set struct {
	Config // immutable

	owner pool.Owner
	count int
	// pages hold perPage records of stride bytes each. The last page may be shorter.
	pages   []*pool.Block
	stride  int
	perPage uint32
	groups  []group
	names   []*pool.Block // see names.go
	rows    []*pool.Block // the first rows of the projection matrix, or nil for a default row; see AppendRow

	entry      ID // where searches start: the lowest ID of the highest level
	metric     metric
	attributed int
}

const (
	pageBytes = 24 << 10 // rounded up to a size class
	groupSize = 256
)

// group holds the nodes of groupSize consecutive IDs.
type group struct {
	nodes  []node
	shared bool  // a clone may read nodes
	level  uint8 // no node has a higher one
}

type node struct {
	label *pool.Block // the length of the name in four bytes, the name, and the attributes
	links *pool.Block // see links.go
}

// New returns an empty set.
func New(c Config) *Set {
	return &Set{Config: c, stride: c.recordBytes(), perPage: uint32(max(1, pool.Room(pageBytes)/c.recordBytes()))}
}

// Len is the number of elements.
func (s *Set) Len() int { return s.count }

// Attributed is the number of elements that have attributes.
func (s *Set) Attributed() int { return s.attributed }

// TopLevel is the highest level of any element. REQUIRES: the set is not empty.
func (s *Set) TopLevel() int { return s.Level(s.entry) }

// MemBytes is the memory that the set holds.
func (s *Set) MemBytes() int64 {
	const pointer, nodeBytes, groupBytes = 8, int(unsafe.Sizeof(node{})), int(unsafe.Sizeof(group{}))
	tables := pointer*(len(s.pages)+len(s.names)+len(s.rows)) + groupBytes*len(s.groups) + nodeBytes*s.count
	return s.owner.Bytes() + int64(unsafe.Sizeof(*s)) + int64(tables)
}

// Clone returns a copy that shares all blocks until either side changes them.
func (s *Set) Clone() *Set {
	for i := range s.groups {
		s.groups[i].shared = true
	}
	c := *s
	c.owner = s.owner.Clone()
	c.pages, c.groups, c.names, c.rows = slices.Clone(s.pages), slices.Clone(s.groups), slices.Clone(s.names), slices.Clone(s.rows)
	return &c
}

// Owner implements pool.Collection.
func (s *Set) Owner() *pool.Owner { return &s.owner }

// Walk implements pool.Collection. The cursor counts the entries of the tables and then the nodes.
func (s *Set) Walk(cursor uint64, v *pool.Visitor) uint64 {
	var first uint64
	for _, table := range [...][]*pool.Block{s.pages, s.names, s.rows} {
		for ; cursor < first+uint64(len(table)); cursor++ {
			if v.Spent() {
				return cursor
			}
			if b := table[cursor-first]; b != nil {
				if moved := v.Visit(b); moved != nil {
					table[cursor-first] = moved
				}
			}
		}
		first += uint64(len(table))
	}
	for ; cursor < first+uint64(s.count); cursor++ {
		if v.Spent() {
			return cursor
		}
		id := ID(cursor - first)
		if moved := v.Visit(s.node(id).label); moved != nil {
			s.editNode(id).label = moved
		}
		if moved := v.Visit(s.node(id).links); moved != nil {
			s.editNode(id).links = moved
		}
	}
	return 0
}

func (s *Set) node(id ID) *node { return &s.groups[id/groupSize].nodes[id%groupSize] }

func (s *Set) editGroup(id ID) *group {
	g := &s.groups[id/groupSize]
	if g.shared {
		g.nodes, g.shared = slices.Clone(g.nodes), false
	}
	return g
}

func (s *Set) editNode(id ID) *node { return &s.editGroup(id).nodes[id%groupSize] }

func (s *Set) record(id ID) record {
	at := int(id%s.perPage) * s.stride
	return s.pages[id/s.perPage].Bytes()[at : at+s.stride]
}

// editRecord returns the record of an element, or of the next one, for writing.
func (s *Set) editRecord(id ID) record {
	page, end := int(id/s.perPage), int(id%s.perPage+1)*s.stride
	if page == len(s.pages) {
		s.pages = append(s.pages, s.owner.Alloc(pool.Room(end)))
	}
	if b := s.pages[page]; b.Len() < end {
		s.pages[page] = s.owner.Grow(b, end-s.stride, pool.Room(min(end+end/2, int(s.perPage)*s.stride)))
	} else if s.owner.Shared(b) {
		s.pages[page] = s.owner.Move(b)
	}
	return s.record(id)
}

// Name returns the name of an element. It is valid until the set changes.
func (s *Set) Name(id ID) []byte {
	label := s.node(id).label.Bytes()
	return label[4:][:binary.LittleEndian.Uint32(label)]
}

// Attributes returns the attributes of an element, which are empty if it has none. They are valid until the set changes.
func (s *Set) Attributes(id ID) []byte {
	label := s.node(id).label.Bytes()
	return label[4:][binary.LittleEndian.Uint32(label):]
}

func (s *Set) newLabel(name, attributes []byte) *pool.Block {
	b := s.owner.Alloc(4 + len(name) + len(attributes))
	binary.LittleEndian.PutUint32(b.Bytes(), uint32(len(name)))
	copy(b.Bytes()[4:], name)
	copy(b.Bytes()[4+len(name):], attributes)
	s.attributed += min(len(attributes), 1)
	return b
}

func (s *Set) freeLabel(id ID) {
	s.attributed -= min(len(s.Attributes(id)), 1)
	s.owner.Free(s.node(id).label)
}

// SetAttributes replaces the attributes of an element.
func (s *Set) SetAttributes(id ID, attributes []byte) {
	label := s.newLabel(s.Name(id), attributes)
	s.freeLabel(id)
	s.editNode(id).label = label
}

// Put adds an element or replaces its vector, and reports whether it is new. If attributes is nil, the element keeps those that it
// has. effort is the number of candidates for its links. REQUIRES: len(v) == Dim, and Len() < MaxLen.
func (s *Set) Put(name []byte, v []float32, attributes []byte, effort int) (added bool) {
	w := s.newSearch()
	defer w.release()
	w.encoded = s.encode(w.encoded, v)
	id, found := s.Find(name)
	if found && bytes.Equal(w.encoded, s.record(id)) {
		if attributes != nil {
			s.SetAttributes(id, attributes)
		}
		return false
	}
	if found {
		if attributes == nil {
			attributes = bytes.Clone(s.Attributes(id))
		}
		s.Remove(id)
	}
	id = s.appendNode(name, attributes, s.levelFor(name), s.M)
	copy(s.editRecord(id), w.encoded)
	if id > 0 {
		w.insert(id, effort)
	}
	s.offerEntry(id)
	return !found
}

// PutCost estimates the bytes that Put reads: it compares each candidate with about M other vectors.
func (s *Set) PutCost(effort int) int64 {
	const comparisonOverhead = 256
	return int64(min(max(effort, s.M), s.count)) * int64(min(s.M, s.count)) * int64(s.componentBytes()+comparisonOverhead)
}

// levelFor derives a level from a name, so that no random state has to be replicated. One element in M reaches the next level.
func (s *Set) levelFor(name []byte) (level int) {
	h := uint64(0xcbf29ce484222325) // FNV-1a, followed by a finalizer
	for _, c := range name {
		h = (h ^ uint64(c)) * 0x100000001b3
	}
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15
	h = (h ^ h>>29) * 0xbf58476d1ce4e5b9
	for bound := math.MaxUint64 / uint64(s.M); h < bound && level < MaxLevel; bound /= uint64(s.M) {
		level++
	}
	return level
}

// appendNode adds an element with room for some links. The caller writes its record and calls offerEntry.
func (s *Set) appendNode(name, attributes []byte, level, room int) ID {
	id := ID(s.count)
	if id%groupSize == 0 {
		s.groups = append(s.groups, group{})
	}
	g := s.editGroup(id)
	if len(g.nodes) == cap(g.nodes) {
		g.nodes = append(make([]node, 0, min(2*len(g.nodes)+1, groupSize)), g.nodes...)
	}
	g.nodes = append(g.nodes, node{s.newLabel(name, attributes), s.newLinks(level, min(room, s.count))})
	s.count++
	s.insertName(id)
	return id
}

// offerEntry accounts for an element that has just got its ID.
func (s *Set) offerEntry(id ID) {
	level, g := s.Level(id), &s.groups[id/groupSize]
	g.level = max(g.level, uint8(level))
	if top := s.TopLevel(); level > top || level == top && id < s.entry {
		s.entry = id
	}
}

// findEntry returns the lowest ID of the highest level. REQUIRES: the set is not empty.
func (s *Set) findEntry() ID {
	for level := MaxLevel; ; level-- {
		for i, g := range s.groups {
			for j := 0; int(g.level) >= level && j < len(g.nodes); j++ {
				if id := ID(i*groupSize + j); s.Level(id) == level {
					return id
				}
			}
		}
	}
}

// Remove deletes an element and links its neighbors to each other.
func (s *Set) Remove(id ID) {
	w := s.newSearch()
	defer w.release()
	w.detach(id)
	s.removeName(id)
	s.freeLabel(id)
	s.owner.Free(s.node(id).links)

	last := ID(s.count - 1)
	if id != last {
		s.renumberName(last, id)
		s.renumberLinks(last, id)
		*s.editNode(id) = *s.node(last)
		to := s.editRecord(id)
		copy(to, s.record(last))
		g := &s.groups[id/groupSize]
		g.level = max(g.level, uint8(s.Level(id)))
	}
	s.dropLast()
	switch {
	case s.count == 0:
		s.entry = 0
	case s.entry == id || s.entry == last:
		s.entry = s.findEntry()
	case id != last:
		s.offerEntry(id)
	}
}

func (s *Set) dropLast() {
	s.count--
	last := ID(s.count)
	*s.editNode(last) = node{}
	if g := s.editGroup(last); len(g.nodes) > 1 {
		g.nodes = g.nodes[:len(g.nodes)-1]
	} else {
		s.groups = slices.Delete(s.groups, len(s.groups)-1, len(s.groups))
	}
	if page := int(last / s.perPage); last%s.perPage == 0 {
		s.owner.Free(s.pages[page])
		s.pages = slices.Delete(s.pages, page, page+1)
	}
}
