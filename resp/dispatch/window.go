package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
)

// Window slows bulk writers to the speed of the replicas that their replies wait for.
type Window interface {
	// Congested returns nil if a write of so many bytes may run. previous is the offset after the client's previous write. Only a large
	// write waits if that one is committed. await calls retry when it is worth asking again, and must not block.
	Congested(previous, bytes int64, large bool) (await func(retry func()))
}

// windowCheckBytes is how much a client writes between two checks of the Window, and the size of a large write.
const windowCheckBytes = 16 << 10

// windowUse is a client's state for the Window. Owned by the client's loop.
type windowUse struct {
	unchecked int64 // request bytes since the last check
	waiting   bool
}

// awaitWindow is the checkpoint of a write that is about to run. It reports whether the write must wait, and has then postponed it.
func (w *worker) awaitWindow(c *client, cmd *command.Command, window Window) bool {
	if !w.mayPostpone(c) {
		return false
	}
	var bytes int64
	for call := range w.d.callsOf(c, cmd, w.argv) {
		for _, arg := range call.argv {
			bytes += int64(len(arg))
		}
	}
	if c.window.unchecked+bytes < windowCheckBytes {
		c.window.unchecked += bytes
		return false
	}
	await := window.Congested(c.sess.WriteOffset, bytes, bytes >= windowCheckBytes)
	if await == nil || !w.await(c, w.argv, &barrier.Probe{Reasons: barrier.WindowFull, Access: barrier.AccessOf(command.Write)}) {
		c.window.unchecked = 0
		return false
	}
	if !c.hook().IsLink() { // a pipeline must run to its end even if the client has closed its sending side
		c.window.waiting = true
		c.conn.SetOwed(true)
	}
	await(w.d.barrier.Rerouted)
	return true
}

func (c *client) endWindowWait() {
	if c.window.waiting {
		c.window.waiting = false
		c.conn.SetOwed(false)
	}
}
