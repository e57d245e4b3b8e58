package transfer

import (
	"bytes"
	"context"
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Export is CLUSTER MIGRATESLOTS for a caller in this process, with NOEVICT unless evict is set. It waits for the job, and cancels it if
// ctx ends. copied reports whether the job has sent any keys.
func (e *Engine) Export(ctx context.Context, to bus.NodeID, slots slot.Set, rate int64, evict bool) (copied bool, _ error) {
	args := []byte("SLOTSRANGE")
	for _, r := range slots.Ranges() {
		args = fmt.Appendf(args, " %d %d", r.First, r.Last)
	}
	args = fmt.Appendf(args, " NODE %s RATE %d", to, rate)
	if !evict {
		args = append(args, " NOEVICT"...)
	}
	jobs, refusal := e.startExports(bytes.Fields(args))
	if refusal != "" {
		return false, refusal
	}
	j := jobs[0]
	defer context.AfterFunc(ctx, func() { j.cancel(errCancelled) })()
	err := <-j.result
	return j.bytesDone.Load() > 0, err
}
