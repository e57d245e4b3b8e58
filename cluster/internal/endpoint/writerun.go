package endpoint

import (
	"context"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Pipelines runs parts of pipelines with writes on several shards at once, while their slots are held.
type Pipelines struct {
	// Reserve returns nil if other requests of this node use the slots. Otherwise release must be called. It does not block.
	Reserve func(slots []slot.Slot) (release func())
	// Run is like a Handler for commands with one slot each. It returns no reply for those that have not run.
	Run func(ctx context.Context, c *Client, commands []Command, slots []slot.Slot) ([][]byte, error)
}

// HandlePipelines lets p take over runs with writes. Without it they are sent in turn.
func (e *Endpoint) HandlePipelines(p Pipelines) { e.pipelines = p }

// isBrief reports whether a command may be part of such a run, in which it cannot yield to other clients.
func isBrief(cmd *command.Command) bool {
	return cmd.Flags&command.Fast != 0 || cmd.Flags&command.Write != 0 && (cmd.Group == command.String || cmd.Dist.Split != 0 && cmd.Group == command.Generic)
}

// pauseWriteRuns follows a conflict. Pipelines that overlap are cheaper in turn, where they do not wait for each other's holds.
// The pause grows while the conflicts go on.
func (l *loop) pauseWriteRuns() {
	const least, most = int64(time.Second / 2), int64(8 * time.Second)
	switch since := l.events.Mono - l.writeRunsFrom; {
	case since < 0:
		return
	case since < l.writeRunPause:
		l.writeRunPause = min(4*l.writeRunPause, most)
	default:
		l.writeRunPause = least
	}
	l.writeRunsFrom = l.events.Mono + l.writeRunPause
}

// startWriteRun tries to start a run with writes, and reports whether it did. Each request gets one try.
func (c *conn) startWriteRun() bool {
	e := c.loop.e
	if e.pipelines.Run == nil || c.sess.Any(session.NoTouch) || c.replyMax >= bulkBytes {
		return false
	}
	var written slot.Set
	n, steps := c.nextRun(func(r *request) bool {
		if r.holdable && !r.read {
			written.Add(r.slot)
		}
		return r.holdable && (!r.read || !written.Has(r.slot)) // only a read that runs with the hold can be refused for its size
	})
	run, slots := make([]*request, n), make([]slot.Slot, n)
	for i := range run {
		run[i] = c.queue.at(c.unsent + i)
		run[i].holdable, slots[i] = false, run[i].slot
	}
	if steps < minWriteSteps || written.Empty() {
		return false
	}
	release := e.pipelines.Reserve(slots)
	if release == nil {
		c.loop.pauseWriteRuns()
		return false
	}
	u := &Unit{Commands: make([]Command, n)}
	for i, r := range run {
		argv := c.loop.words(slices.Clone(r.raw))
		cmd, _ := e.table.Find(argv)
		u.Commands[i] = Command{Cmd: cmd, Argv: slices.Clone(argv), DB: c.sess.DB()}
	}
	c.start(func(ctx context.Context, client *Client, u *Unit, _ *resp.Writer) error {
		defer release()
		replies, err := e.pipelines.Run(ctx, client, u.Commands, slots)
		c.loop.events.Post(func() {
			if replies == nil {
				c.loop.pauseWriteRuns()
			}
			for i, reply := range replies {
				if reply != nil && !c.closed {
					c.noteReply(len(reply))
					c.answer(run[i], result{reply: reply, owned: true})
				}
			}
		})
		return err
	}, u, true, false)
	return true
}
