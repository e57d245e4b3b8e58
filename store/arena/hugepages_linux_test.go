package arena

import (
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestResidentPagesAreCountedWithoutMincore(t *testing.T) {
	a := NewArena()
	defer a.Close()
	first, _ := a.allocSpan(16)
	memory := unsafe.Slice((*byte)(pointer(first)), 16*pageSize)
	memory[0], memory[5*pageSize] = 1, 1
	got, ok := missingPagesFromProc(first)
	if !ok || !hugePagesAllowed() {
		t.Skip("this system has no page map or no huge pages")
	}
	want, _ := missingPages(first)
	require.Equal(t, want, got)
	require.LessOrEqual(t, got, chunkPages-2)
}
