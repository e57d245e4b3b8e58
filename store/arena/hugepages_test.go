package arena

import (
	"bytes"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestCollapseTakesOnlyFullChunksAndKeepsTheirContent(t *testing.T) {
	const span = 16
	a, now := NewArena(), time.Now()
	defer a.Close()
	first, _ := a.allocSpan(span)
	require.False(t, a.Collapse(now), "the chunk is nearly empty")
	for range chunkPages/span - 1 {
		a.allocSpan(span)
	}
	require.False(t, collapse(first), "its pages are not resident")

	memory, want := unsafe.Slice((*byte)(pointer(first)), chunkSize), bytes.Repeat([]byte("data"), chunkSize/4)
	copy(memory, want)
	a.collapse = func(addr uintptr) bool {
		collapse(addr) // the system may refuse
		a.release(first, span)
		require.Zero(t, a.Release(chunkSize), "pages must not be discarded during a conversion")
		return true
	}
	require.True(t, a.Collapse(now))
	require.True(t, bytes.Equal(want, memory))
	require.False(t, a.Collapse(now.Add(time.Hour)), "it is done")

	require.Positive(t, a.Release(chunkSize))
	a.allocSpan(span)
	require.False(t, a.Collapse(now), "a split chunk waits")
	require.True(t, a.Collapse(now.Add(time.Hour)))
}
