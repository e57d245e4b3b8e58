package value

import "github.com/sextantdb/sextant/store/value/internal/sorted"

// The loaders build a collection whose size is known and whose members should be distinct, as in an RDB file. The result has
// the members and the encoding that adding each member would give.

// reservedMax bounds the members for which memory is reserved before they have arrived.
const reservedMax = 1 << 16

// newReservedTable returns an empty table for about n items, of which the first has size bytes. It assumes that the others
// are somewhat shorter, because growing a chunk costs less than the memory of one that is too large.
func newReservedTable(typ Type, n, size int) *table {
	return newSizedTable(typ, min(n, reservedMax), min(size, 24)*7/8+1)
}

// Reserve makes an empty hash a table with room for about n fields, of which these will be the first.
func (e *HashEdit) Reserve(n int, field, val []byte) {
	e.t = newReservedTable(Hash, n, len(field)+len(val)+1)
}

// SetLoader builds a set.
type SetLoader struct {
	SetEdit
	expected, added int
}

// NewSetLoader begins a set of about n members.
func NewSetLoader(scratch []byte, n int, l *Limits) SetLoader {
	return SetLoader{SetEdit: EditSet(0, nil, nil, scratch, l), expected: n}
}

// Load adds a member. It reports false for a duplicate, or leaves it for Distinct to find.
func (s *SetLoader) Load(member []byte) bool {
	s.added++
	if s.added == 1 {
		s.Expect(member, s.expected)
		if s.t != nil {
			s.t = newReservedTable(Set, s.expected, len(member))
		}
	}
	if s.p == nil {
		return s.Add(member)
	}
	s.addToPack(member, 0)
	return true
}

// LoadExpiring is Load for a set that is a table from the start, as in Redis. at is the member's expiry time, or 0. Do not mix the two.
func (s *SetLoader) LoadExpiring(member []byte, at int64) bool {
	s.added++
	if s.added == 1 {
		s.t = newReservedTable(Set, s.expected, len(member))
	}
	_, added := s.t.putMember(member, at)
	return added
}

// Distinct reports whether all members differed. The set must not be used otherwise.
func (s *SetLoader) Distinct() bool {
	return s.Len() == s.added && (s.p == nil || packDistinct(s.p, s.added, 1))
}

// ZSetLoader builds a sorted set. It is fastest for members in descending order.
type ZSetLoader struct {
	set    SortedSet
	bulk   *sorted.Loader // nil if the set began as a listpack
	limits *Limits
}

// NewZSetLoader begins a sorted set of about n members. dst is memory for a payload.
func NewZSetLoader(dst []byte, n int, l *Limits) ZSetLoader {
	if n <= l.ZSetEntries {
		return ZSetLoader{set: NewZSet(dst, n, 0, l), limits: l}
	}
	n = min(n, reservedMax)
	large := sorted.NewSized(n)
	return ZSetLoader{set: SortedSet{large: &LargeZSet{large}}, bulk: sorted.NewLoader(large, n)}
}

// Load adds a member, and reports false for a duplicate. REQUIRES: score is not NaN.
func (z *ZSetLoader) Load(member []byte, score float64) bool {
	if z.bulk == nil {
		return !z.set.Put(member, score, z.limits)
	}
	return z.bulk.Add(member, score)
}

// Large is the Object, or nil for a payload. Only its memory may be used before Finish.
func (z *ZSetLoader) Large() *LargeZSet { return z.set.large }

// Finish returns the set.
func (z *ZSetLoader) Finish() SortedSet {
	if z.bulk != nil {
		z.bulk.Flush()
	}
	return z.set
}
