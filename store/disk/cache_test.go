package disk

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyDurableUnitsAreReleased(t *testing.T) {
	const unit = releaseBytes
	var c releaseCursor
	for i, step := range []struct {
		size     int64
		err      error
		from, to int64
	}{
		{size: unit - 1},
		{size: 2*unit + 1, to: 2 * unit},
		{size: unit, from: 2 * unit, to: 2 * unit}, // truncated
		{size: 3 * unit, from: 2 * unit, to: 3 * unit},
		{size: 1000 * unit, from: 1000*unit - maxReleaseBytes, to: 1000 * unit},
		{size: 1005 * unit, err: syscall.EIO, from: 1000 * unit, to: 1000 * unit},
		{size: 1009 * unit, from: 1000 * unit, to: 1000 * unit},
	} {
		from, to := c.advance(step.size, step.err)
		require.Equal(t, [2]int64{step.from, step.to}, [2]int64{from, to}, "step %d", i)
	}
}

func TestUncachedFileKeepsItsContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	plain, err := OS{}.Create(path)
	require.NoError(t, err)
	f, part := Uncached(plain), bytes.Repeat([]byte("abc"), releaseBytes/4)
	for range 2 {
		_, err = f.Write(part)
		require.NoError(t, err)
		require.NoError(t, f.Sync())
	}
	require.EqualValues(t, releaseBytes, f.(*uncachedFile).cursor.released)
	_, wasVectored := plain.(VectorWriter)
	_, isVectored := f.(VectorWriter)
	require.Equal(t, wasVectored, isVectored)
	require.NoError(t, f.Close())
	require.ErrorContains(t, f.Sync(), "closed")

	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.True(t, bytes.Equal(bytes.Repeat(part, 2), got))

	plain, size, err := OS{}.Append(path)
	require.NoError(t, err)
	f = Uncached(plain)
	require.Equal(t, size, f.(*uncachedFile).cursor.released, "earlier content is not released")
	require.NoError(t, f.Close())
}
