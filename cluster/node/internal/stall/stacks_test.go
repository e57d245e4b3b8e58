package stall

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDumpIsCompleteWithManyGoroutines(t *testing.T) {
	const goroutines = 3000
	quit := make(chan struct{})
	defer close(quit)
	for range goroutines {
		go func() { <-quit }()
	}
	all := dump()
	require.Greater(t, len(all), maxStackBytes)
	require.Equal(t, goroutines, strings.Count(all, "created by github.com/sextantdb/sextant/cluster/node/internal/stall."+t.Name()))
	report := Stacks()
	require.Less(t, len(report), maxStackBytes+100)
	require.Regexp(t, `\n[1-9]\d* more goroutines are not shown\n$`, report)
}
