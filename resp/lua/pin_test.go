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
