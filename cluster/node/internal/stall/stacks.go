package stall

import (
	"runtime"
	"strings"
)

// maxStackBytes bounds the result of Stacks.
const maxStackBytes = 256 << 10

// Stacks returns the stacks of all goroutines, those of the event loops first.
func Stacks() string {
	buf := make([]byte, maxStackBytes)
	var loops, others strings.Builder
	for stack := range strings.SplitAfterSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		if strings.Contains(stack, "resp/server.(*Loop)") {
			loops.WriteString(stack)
		} else {
			others.WriteString(stack)
		}
	}
	return loops.String() + others.String()
}
