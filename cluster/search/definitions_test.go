package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/search/catalog"
)

func TestAnUnchangedCatalogIsNotDecodedAgain(t *testing.T) {
	c, err := catalog.Catalog{}.Apply("FT.DICTADD", [][]byte{[]byte("d"), []byte("oak")})
	require.NoError(t, err)
	s, encoded := new(Service), string(c.Encode())
	require.Zero(t, testing.AllocsPerRun(1, func() { c, err = s.decodeShared(encoded) }))
	require.NoError(t, err)
	require.Equal(t, 1, c.Dictionaries())

	for range 2 {
		c, err = s.decodeShared("invalid")
		require.Error(t, err)
		require.True(t, c.Empty())
	}
}
