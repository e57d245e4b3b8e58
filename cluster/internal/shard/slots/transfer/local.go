package transfer

import (
	"bytes"
	"context"
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Export is CLUSTER MIGRATESLOTS with NOEVICT for a caller in this process. It waits for the job, and cancels it if ctx ends.
func (e *Engine) Export(ctx context.Context, to bus.NodeID, slots slot.Set, rate int64) error {
	args := []byte("SLOTSRANGE")
	for _, r := range slots.Ranges() {
		args = fmt.Appendf(args, " %d %d", r.First, r.Last)
	}
	jobs, refusal := e.startExports(bytes.Fields(fmt.Appendf(args, " NODE %s RATE %d NOEVICT", to, rate)))
	if refusal != "" {
		return refusal
	}
	j := jobs[0]
	defer context.AfterFunc(ctx, func() { j.cancel(errCancelled) })()
	return <-j.result
}
