package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// queue takes a command into the transaction. In a cluster it is routed first, so that the
// client is redirected before EXEC.
func (w *worker) queue(c *client, cmd *command.Command, argv [][]byte) outcome {
	if c.policy.routed && c.hook() == nil {
		if result := c.routeQueued(w, cmd, argv); result != proceed {
			return result
		}
		c.queueing.withheld = c.withholdsQueued(cmd)
	}
	if !c.sess.Any(session.DirtyExec | session.DirtyCAS) { // else EXEC will not run it
		c.sess.Enqueue(cmd, argv)
	}
	if c.conn != nil && c.sess.QueueBytes() > int64(c.conn.Loop().Server().Settings().QueryBuffer) {
		c.conn.Close(server.ErrQueryLimit) // what is queued counts as what is not executed yet
		return answered
	}
	if !c.queueing.withheld {
		c.out.RawString(queuedReply)
	}
	return answered
}

// discard ends MULTI without running it.
func (w *worker) discard(c *client) {
	c.sess.EndMulti()
	w.unwatch(c)
}

// unwatch gives the session's watches back to the store.
func (w *worker) unwatch(c *client) {
	if c.sess.Watching() == 0 {
		return
	}
	if w.within || !w.giveBack(c.sess.Watches()) {
		c.w.giveBackLater(c.conn.Loop(), slices.Clone(c.sess.Watches()))
	}
	c.sess.DropWatches()
}

// giveBack ends watches in the store. It reports false when their stripes are locked.
func (w *worker) giveBack(watches []session.Watch) bool {
	w.slots = w.slots[:0]
	for _, watch := range watches {
		w.slots = append(w.slots, watch.Seen.(*store.Watch).Slot())
	}
	if !w.reach(w.slots...) {
		return false
	}
	for _, watch := range watches {
		w.txn.Unwatch(watch.Seen.(*store.Watch))
	}
	w.txn.End()
	return true
}

// giveBackLater is giveBack once the stripes are free. w is the loop's worker.
func (w *worker) giveBackLater(l *server.Loop, watches []session.Watch) {
	w.waits.later(l, func() {
		if !w.giveBack(watches) {
			w.giveBackLater(l, watches)
		}
	})
}

func watchedSlots(slots []slot.Slot, s *session.Session) []slot.Slot {
	for _, watch := range s.Watches() {
		slots = append(slots, watch.Seen.(*store.Watch).Slot())
	}
	return slots
}

// execFlags combines the flags of EXEC with those of the queued commands, so that a transaction is refused wherever one of its
// commands would be.
func (w *worker) execFlags(c *client, f command.Flags) command.Flags {
	for _, q := range c.sess.Queue() {
		queued := q.Cmd.(*command.Command).FlagsOf(q.Argv)
		f |= queued & (command.Write | command.DenyOOM | command.MayReplicate | command.WholeDB | command.RunsScript)
		f &= queued | ^(command.Stale | command.Loading)
	}
	return f
}
