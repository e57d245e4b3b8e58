package value_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

func TestCompressedListIsEncodedInPieces(t *testing.T) {
	const count = 50
	list, limits := value.NewLargeList(), value.Limits{ListSize: -2, ListDepth: 1}
	for range count {
		list.Push(make([]byte, 10<<10), &limits)
	}
	v := value.Value{Type: value.List, Encoding: value.Quicklist, Object: list}
	require.Less(t, v.MemBytes(), int64(value.PieceBytes))

	encoded := 0
	e := value.CommandEncoder{Dumper: rdb.Dumper{}, Emit: func(argv [][]byte, parts int) error {
		size := 0
		for _, arg := range argv {
			size += len(arg)
		}
		require.Less(t, size, 2*value.PieceBytes)
		encoded += parts
		return nil
	}}
	require.NoError(t, e.Encode([]byte("k"), &v, value.NoExpire))
	require.Equal(t, count, encoded)
}
