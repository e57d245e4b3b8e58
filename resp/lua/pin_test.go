package lua

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScriptLoadThatRacesWithEvalIsNotEvicted(t *testing.T) {
	body, raced := []byte("return 'loaded'"), false
	var e *Engine
	e = New(Options{MemoryLimit: func() int64 { // called between the lookup and the insertion
		if !raced {
			raced = true
			_, _ = e.Compile(body, false)
		}
		return 0
	}})
	s, err := e.Compile(body, true)
	require.Empty(t, err)
	for i := range evalScripts + 1 {
		_, _ = e.Compile(fmt.Appendf(nil, "return %d", i), false)
	}
	require.NotNil(t, e.Find([]byte(s.SHA)))
}

// SCRIPT FLUSH on another event loop can run between the lookup of SCRIPT LOAD and its pin.
func TestPinningAFlushedScriptKeepsEvictionIntact(t *testing.T) {
	e := New(Options{})
	_, _ = e.Compile([]byte("return 'older'"), false)
	found, _ := e.Compile([]byte("return 'found'"), false)
	e.Flush()
	e.mu.Lock()
	e.promoteLocked(found, nil)
	e.mu.Unlock()
	for i := range 2 * evalScripts {
		_, _ = e.Compile(fmt.Appendf(nil, "return %d", i), false)
	}
	require.EqualValues(t, evalScripts, e.Numbers().Scripts)
}
