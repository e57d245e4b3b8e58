package value

import (
	"github.com/sextantdb/sextant/store/value/internal/listpack"
	"github.com/sextantdb/sextant/store/value/internal/sorted"
)

// ZSetBuilder builds a sorted set of distinct members that arrive in ascending order. It is faster than Put.
type ZSetBuilder struct {
	small SortedSet       // a listpack, until large is set
	large *sorted.Builder // nil while the members fit a listpack
}

// NewZSetBuilder begins a sorted set of about n members. dst is memory for a payload.
func NewZSetBuilder(dst []byte, n int, l *Limits) ZSetBuilder {
	if n > l.ZSetEntries {
		return ZSetBuilder{large: sorted.NewBuilder(n)}
	}
	return ZSetBuilder{small: SortedSet{pack: listpack.New(dst)}}
}

// Append adds a member. REQUIRES: it is new and sorts after all others, and score is not NaN.
func (b *ZSetBuilder) Append(member []byte, score float64, l *Limits) {
	if b.large == nil && b.small.fitsPack(member, l) {
		b.small.appendPair(member, score)
		return
	}
	b.Grow()
	b.large.Append(member, score)
}

// Grow makes the result a LargeZSet.
func (b *ZSetBuilder) Grow() {
	if b.large != nil {
		return
	}
	b.large = sorted.NewBuilder(b.small.Len())
	it := b.small.From(0, false)
	for it.Next() {
		b.large.Append(it.Member(), it.Score())
	}
}

// Finish returns the set. The builder must not be used again.
func (b *ZSetBuilder) Finish() SortedSet {
	if b.large == nil {
		return b.small
	}
	return SortedSet{large: &LargeZSet{b.large.Finish()}}
}
