package repl

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
)

// repl-timeout is for one chunk, and the queue counts chunks: neither may stand for a value of any size.
func TestHugeValueGoesInChunks(t *testing.T) {
	to := &transfer{marked: true, chunks: make(chan *chunk, chunkQueue)}
	g := &group{bytes: 1, replicas: []*Replica{{}}, transfers: []*transfer{to}}
	huge := bytes.Repeat([]byte("abc"), chunkBytes+1)
	n, err := g.Write(huge)
	require.NoError(t, err)
	require.Len(t, huge, n)
	close(to.chunks)
	var sent []byte
	for c := range to.chunks {
		require.LessOrEqual(t, len(c.buf), chunkBytes)
		sent = append(sent, c.buf...)
	}
	require.True(t, bytes.Equal(huge, sent))
}

// A file that has no name need never reach the disk.
func TestOnlyFilesThatStayAreSyncedInSteps(t *testing.T) {
	for _, c := range []struct{ directive, keep, want bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		f, err := createRDB(disk.OS{}, &Options{TempDir: t.TempDir(), IncrementalSync: c.directive}, "test", c.keep)
		require.NoError(t, err)
		plain := f.out == f.RandomFile
		require.Equal(t, c.want, !plain, "%+v", c)
		require.NoError(t, f.Close())
	}
}
