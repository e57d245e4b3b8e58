package repl

import (
	"errors"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// wait answers WAIT or WAITAOF for the client's last write, or parks the client until that write has reached level.
func (e *Engine) wait(c *command.Ctx, level commit.Level, replicas int, timeoutMs int64) {
	goal := commit.Goal{Level: level, Offset: c.Sess.WriteOffset, Replicas: replicas}
	if r, ended := e.commits.Check(goal); ended && r.Err == nil || c.Nested > 0 {
		writeAcks(c.Out, level, r)
		return
	}
	w, conn := &commit.Waiter{Goal: goal}, c.Conn
	ticket := c.Park(command.Park{
		Data:      true,
		TimeoutMs: timeoutMs,
		TimedOut: func(out *resp.Writer) {
			r, _ := e.commits.Check(goal)
			writeAcks(out, level, r)
		},
		Gone: func() { e.commits.Cancel(w) },
	})
	w.Done = func(r commit.Result) {
		ticket.Finish(func(out *resp.Writer) {
			switch {
			case errors.Is(r.Err, commit.ErrDemoted): // like every client that a primary has blocked
				out.Error(resp.ErrUnblockedForce)
				conn.CloseAfterReply()
			case errors.Is(r.Err, commit.ErrNoAOF):
				out.Error(resp.ErrWaitAOFNoAOF)
			default:
				writeAcks(out, level, r)
			}
		})
	}
	e.commits.Watch(w)
	// The next Ship sends one GETACK for all clients that have begun to wait.
	e.asPrimary.getackWanted.Store(true)
	if !e.deps.Shipped {
		e.Stream.Signal()
	}
}

func writeAcks(out *resp.Writer, level commit.Level, r commit.Result) {
	if level&commit.ReplicaSynced != 0 {
		var local int64
		if r.Synced {
			local = 1
		}
		out.Array(2)
		out.Int(local)
	}
	out.Int(int64(r.Replicas))
}
