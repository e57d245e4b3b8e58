package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// Clients with a local cache send MULTI, PTTL, GET and EXEC together, and follow only a redirection that answers GET. This file gives
// a queued command the redirection that EXEC would get.

const (
	queuedReply = "+QUEUED\r\n"
	execRequest = "*1\r\n$4\r\nEXEC\r\n"
)

// queueing is the state of a cluster client's open transaction. Owned by the client's loop.
type queueing struct {
	selects  bool // a queued SELECT has changed the database
	withheld bool // the last QUEUED has not been written; see withholdsQueued
}

// routeQueued lets a command be queued if this node would run it now. It locks only a slot that is moving.
func (c *client) routeQueued(w *worker, cmd *command.Command, argv [][]byte) outcome {
	in := command.Selection{DB: c.sess.DB(), Databases: c.d.store.Databases()}
	c.queueing.selects = c.queueing.selects && len(c.sess.Queue()) > 0 || in.After(cmd, argv) != in
	if err := w.collect(c, cmd, argv); err != "" {
		w.reject(c, cmd, err)
		return answered
	}
	if len(w.slots) == 0 {
		return proceed
	}
	for {
		r, result := w.route(c, cmd, argv, cmd.Flags)
		if result != proceed || r.Kind == command.Local && !c.d.barrier.Frozen(w.slots[0]) {
			return result
		}
		if c.queueing.selects { // lockRouted would look for the keys in the wrong database
			r.Kind = command.Local
		}
		w.client, w.argv = c, argv
		result = w.lockRouted(c, cmd, cmd.Flags&^command.WholeDB, r)
		if result == proceed {
			w.txn.ExpectReads()
			return w.unlock(proceed)
		}
		if result != reroute {
			return result
		}
	}
}

// withholdsQueued reports whether the reply to a queued read waits for the EXEC that directly follows it. Unlike in Redis, another
// thread can move the slot between the two.
func (c *client) withholdsQueued(cmd *command.Command) bool {
	if c.conn == nil || cmd.Flags&command.ReadOnly == 0 || c.sess.Any(session.DirtyExec|session.ReplyOff|session.ReplySkipping) {
		return false
	}
	next := server.NextInput(c.conn)
	return bytes.EqualFold(next[:min(len(next), len(execRequest))], []byte(execRequest))
}

// releaseQueued writes a withheld QUEUED. It must be called before EXEC runs or is refused.
func (c *client) releaseQueued() {
	if c.queueing.withheld {
		c.queueing.withheld = false
		c.out.RawString(queuedReply)
	}
}

// redirectExec refuses EXEC with a routing error. A redirection takes the place of a withheld QUEUED, and EXEC then fails as it does
// after any refused command.
func (c *client) redirectExec(w *worker, exec *command.Command, err resp.Error) {
	answersRead := c.queueing.withheld && (err.Code() == "MOVED" || err.Code() == "ASK")
	if !answersRead {
		w.refuse(c, exec, err, err)
		return
	}
	c.queueing.withheld = false
	c.out.Error(err)
	w.refuse(c, exec, err, resp.ErrExecAbort)
}
