package stall

import (
	"fmt"
	"runtime"
	"strings"
)

const (
	// maxStackBytes bounds the reported stacks besides those of the loops, and maxDumpBytes the dump that they are selected from.
	maxStackBytes = 256 << 10
	maxDumpBytes  = 64 << 20
	// usualStackBytes is enough for the trace of an average goroutine.
	usualStackBytes = 2 << 10
)

// Stacks returns the stacks of the event loops, followed by as many others as fit in maxStackBytes and the number of the rest.
func Stacks() string {
	var loops, others strings.Builder
	omitted := 0
	for stack := range strings.SplitAfterSeq(dump(), "\n\n") {
		switch {
		case strings.Contains(stack, "resp/server.(*Loop)"):
			loops.WriteString(stack)
		case others.Len()+len(stack) <= maxStackBytes:
			others.WriteString(stack)
		default:
			omitted++
		}
	}
	if omitted > 0 {
		fmt.Fprintf(&others, "%d more goroutines are not shown\n", omitted)
	}
	return loops.String() + others.String()
}

// dump returns the stacks of all goroutines. The runtime lists them in no useful order, so a short dump could lack a loop.
// Each attempt stops the process until every stack has been traced, so the first buffer should suffice.
func dump() string {
	for size := maxStackBytes + usualStackBytes*runtime.NumGoroutine(); ; size *= 4 {
		buf := make([]byte, min(size, maxDumpBytes))
		if n := runtime.Stack(buf, true); n < len(buf) || size >= maxDumpBytes {
			return string(buf[:n])
		}
	}
}
