package stall

import (
	"runtime"
	"strings"
)

const (
	// maxStackBytes bounds the reported stacks besides those of the loops, and maxDumpBytes the dump that they are selected from.
	maxStackBytes = 256 << 10
	maxDumpBytes  = 64 << 20
)

// Stacks returns the stacks of the event loops, followed by as many others as fit in maxStackBytes.
func Stacks() string {
	var loops, others strings.Builder
	for stack := range strings.SplitAfterSeq(dump(), "\n\n") {
		if strings.Contains(stack, "resp/server.(*Loop)") {
			loops.WriteString(stack)
		} else if others.Len()+len(stack) <= maxStackBytes {
			others.WriteString(stack)
		}
	}
	return loops.String() + others.String()
}

// dump returns the stacks of all goroutines. The runtime lists them in no useful order, so a short dump could lack a loop.
func dump() string {
	for size := maxStackBytes; ; size *= 4 {
		buf := make([]byte, size)
		if n := runtime.Stack(buf, true); n < size || size >= maxDumpBytes {
			return string(buf[:n])
		}
	}
}
