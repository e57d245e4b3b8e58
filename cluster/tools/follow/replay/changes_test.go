package replay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChangesAreBounded(t *testing.T) {
	var c Changes
	name := strings.Repeat("k", maxChangesBytes/64)
	for db := range 64 {
		c.Add(Key{db, name})
		c.Add(Key{db, name})
	}
	c.Remove(Key{0, name})
	c.Add(Key{64, name})
	require.Nil(t, c.Overflow)
	c.Add(Key{65, name})
	merged := new(KeyFilter)
	require.True(t, merged.Lacks(Key{65, name}))
	merged.Merge(c.Overflow)
	require.False(t, merged.Lacks(Key{65, name}))

	c.MarkLarge(Key{1, name})
	require.Equal(t, 1, c.List(64, true)[0].DB)
	require.Equal(t, 2, c.List(64, false)[0].DB)
}
