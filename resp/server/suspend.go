package server

import "github.com/sextantdb/sextant/resp"

// This file supports a handler that shares the loop's time among its clients.

// timesharing is the state of a connection whose requests take long. Owned by the loop.
type timesharing struct {
	preempted bool       // EndTurn or Suspend ended the last turn
	suspended bool       // see Suspend
	inputKept bool       // see KeepRequest
	reset     bool       // see WasReset
	doubt     resp.Error // see Unsuspend
}

// EndTurn makes the running request the last of its turn. REQUIRES: called inside Handler.Command.
func (c *Conn) EndTurn() { c.preempted = true }

// Suspend postpones the reply of the running request until Unsuspend. Later requests and pushes wait for it, and the end of the
// client's input does not close the connection. On the loop.
func (c *Conn) Suspend() {
	c.suspended, c.preempted, c.doubt = true, true, ""
	c.posted.Add(1)
	c.Pause()
	c.LimitInput()
	c.SetOwed(true)
}

// Unsuspend undoes Suspend. If the hold of the suspended request has failed meanwhile, it returns the error that must replace its
// reply. REQUIRES: called inside a function given to Do.
func (c *Conn) Unsuspend() resp.Error {
	c.suspended = false
	c.posted.Add(-1)
	c.lastMs.Store(c.loop.monoMs())
	c.SetOwed(false)
	c.UnlimitInput()
	c.Resume()
	return c.doubt
}

// InputEnded reports whether the client of a suspended connection has closed its side. On the loop.
func (c *Conn) InputEnded() bool { return c.halfClose }

// WasReset reports whether the client can no longer receive replies. The requests that it has sent still run. On the loop.
func (c *Conn) WasReset() bool { return c.reset }

// KeepRequest reports whether the arguments of the running request stay valid after Handler.Command returns. It succeeds for a large
// request, whose buffer the connection gives up.
func (c *Conn) KeepRequest() bool {
	c.inputKept = c.inTurn && len(c.loop.Request) > readSize && len(c.in) > 0 && &c.in[0] == &c.cur[0]
	return c.inputKept
}
