package stream

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTrimOfARestoredNodeWithWideFlags(t *testing.T) {
	source := New()
	for range 3 {
		appendEntry(source)
	}
	nd := source.nodes.first()
	pack := slices.Concat(nd.pack[:nd.head], []byte{0xC0, flagSameFields, 2}, nd.pack[nd.head+2:])
	binary.LittleEndian.PutUint32(pack, uint32(len(pack)))
	checked, ok := CheckNode(nd.id, pack)
	require.True(t, ok)
	s := New()
	require.True(t, s.AddNode(nd.id, pack, checked))

	require.EqualValues(t, 2, s.Trim(&Trim{MaxLen: 1}))
	it := s.Range(ID{}, MaxID, false)
	require.True(t, it.Next())
	require.Equal(t, source.Last, it.ID)
	require.False(t, it.Next())
}
