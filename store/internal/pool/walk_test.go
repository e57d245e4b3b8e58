package pool

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
)

type oneBlock struct {
	owner Owner
	block *Block
}

func (c *oneBlock) Owner() *Owner { return &c.owner }

func (c *oneBlock) Walk(_ uint64, v *Visitor) uint64 {
	v.Visit(c.block)
	return 0
}

func TestCloneKeepsItsBlocksAtTheLastGeneration(t *testing.T) {
	for _, renews := range []bool{false, true} {
		p := New(arena.NewArena())
		c := &oneBlock{owner: Owner{pool: p, gen: 1<<genBits - 2}}
		c.block = c.owner.Alloc(8)
		clone := c.owner.Clone()
		require.False(t, Renew(c))
		clone.Release()
		if renews {
			require.True(t, Renew(c))
		}
		clone = c.owner.Clone()
		require.Equal(t, !renews, c.owner.wrapped)
		c.owner.Free(c.block)
		require.Positive(t, p.Retained())
		clone.Release()
		require.Zero(t, p.Retained())
		p.Close()
	}
}
