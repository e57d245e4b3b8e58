package endpoint

import (
	"context"
	"errors"
	"time"

	"github.com/sextantdb/sextant/bus"
)

// absenceCheckEvery paces the calls of Deps.Absent, whose result changes with time and so has no signal.
const absenceCheckEvery = 10 * time.Millisecond

// ErrAbsent is the cause with which UntilAbsent ends a context.
var ErrAbsent = errors.New("the node does not answer on the cluster bus")

// UntilAbsent returns a context for the part that one node has in a command over all nodes. It ends when Deps.Absent holds, but
// lasts long enough to send the request, which a paused node then runs when it resumes.
func (c *Client) UntilAbsent(ctx context.Context, id bus.NodeID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var check func()
	check = func() {
		if ctx.Err() != nil || c.loop.e.deps.Absent(id) {
			cancel(ErrAbsent)
		} else {
			time.AfterFunc(absenceCheckEvery, check)
		}
	}
	first := time.AfterFunc(absenceCheckEvery, check)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}
