package disk

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWriteVectorContinuesAfterAShortWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	parts, all := [][]byte{[]byte("abc"), nil, []byte("de"), []byte("f")}, "abcdef"
	for written := range len(all) + 1 {
		f, err := OS{}.Create(path)
		require.NoError(t, err)
		n, err := f.(file).writeFrom(parts, written)
		require.NoError(t, err)
		require.Equal(t, len(all), n)
		n, err = f.(VectorWriter).WriteVector(parts)
		require.NoError(t, err)
		require.Equal(t, len(all), n)
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, all[written:]+all, string(got))
		require.NoError(t, f.Close())
		_, err = f.(VectorWriter).WriteVector(parts)
		require.ErrorIs(t, err, os.ErrClosed)
	}
}
