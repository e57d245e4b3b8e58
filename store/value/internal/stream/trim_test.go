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

func TestLagCountsOnlyEntriesThatCanBeDelivered(t *testing.T) {
	const unknown = -1
	// The group has read the first of five entries.
	for name, c := range map[string]struct {
		remove func(s *Stream, ids []ID)
		want   int64
	}{
		"nothing":            {func(*Stream, []ID) {}, 4},
		"trimmed unread":     {func(s *Stream, _ []ID) { s.Trim(&Trim{MaxLen: 2}) }, 2},
		"trimmed to nothing": {func(s *Stream, _ []ID) { s.Trim(&Trim{MaxLen: 0}) }, 0},
		"trimmed, with a hole": {func(s *Stream, ids []ID) {
			s.Trim(&Trim{MaxLen: 3})
			s.Delete(ids[3])
			s.MaxDeleted = ids[3]
		}, unknown},
	} {
		s := New()
		var ids []ID
		for range 5 {
			appendEntry(s)
			ids = append(ids, s.Last)
		}
		g := s.CreateGroup([]byte("g"), ids[0], 1)
		c.remove(s, ids)
		lag, known := s.Lag(g)
		if !known {
			lag = unknown
		}
		require.Equal(t, c.want, lag, name)
	}
}
