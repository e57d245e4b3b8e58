package dispatch

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// aside are clients whose calls were set aside for one reason. Guarded by Dispatcher.mu.
type aside []*client

func (a *aside) add(c *client) { *a = append(*a, c) }

func (a *aside) forget(c *client) {
	if i := slices.Index(*a, c); i >= 0 {
		*a = slices.Delete(*a, i, i+1)
	}
}

// walkAnew has all the calls begin again, as if they had just come.
func (a *aside) walkAnew() {
	for _, c := range *a {
		c.conn.Do(func() { c.w.retry(c) })
	}
	*a = nil
}

// postpone keeps a call back while clients are paused. It reports false when the pause does
// not concern the call. A write that was let through is waited for by the holder's Fence: the
// gate is looked at again under the stripe's lock (see execute).
func (w *worker) postpone(c *client, flags command.Flags, argv [][]byte) bool {
	if !c.policy.checked {
		return false
	}
	d := w.d
	d.mu.Lock()
	defer d.mu.Unlock()
	p := &d.mu.pause
	mode := p.user
	if p.node != 0 {
		mode = max(mode, PauseWrites)
	}
	if mode == 0 || mode == PauseWrites && flags&(command.Write|command.MayReplicate) == 0 {
		return false
	}
	w.setAside(c, argv)
	if isSentinelHello(argv) {
		p.sentinels.add(c)
	} else {
		p.held.add(c)
	}
	return true
}

// setAside keeps a call until retry. On the client's loop.
func (w *worker) setAside(c *client, argv [][]byte) {
	c.postponed, c.asking = cloneArgv(argv), w.asking
	c.updateCost()
	c.conn.Pause()
	if c.isLink.Load() {
		c.conn.LimitInput() // the requests of many clients together must not reach the query buffer limit
	}
	c.sess.Set(session.Blocked)
	w.d.Stats.Blocked.Add(1)
}

// cloneArgv copies a call into one buffer.
func cloneArgv(argv [][]byte) [][]byte {
	buf, own := bytes.Join(argv, nil), make([][]byte, len(argv))
	for i, word := range argv {
		own[i], buf = buf[:len(word):len(word)], buf[len(word):]
	}
	return own
}

// unhold forgets the postponed call of a connection that was closed. On the client's loop.
func (d *Dispatcher) unhold(c *client) {
	if c.postponed == nil {
		return
	}
	c.postponed, c.parkedUntil, c.prepared = nil, 0, nil
	d.Stats.Blocked.Add(-1)
	d.mu.Lock()
	for _, held := range []*aside{&d.mu.pause.held, &d.mu.pause.sentinels, &d.mu.moving.held, &d.mu.loading.held, &d.mu.slotWaiters} {
		held.forget(c)
	}
	d.mu.Unlock()
	d.forgetWaiter(c)
}

// retry runs a postponed call. On the client's loop.
func (w *worker) retry(c *client) {
	argv := c.postponed
	if argv == nil {
		return
	}
	c.postponed = nil
	c.conn.UnlimitInput()
	if c.asking {
		c.sess.Set(session.AskingOnce)
	}
	c.sess.Clear(session.Blocked)
	w.d.Stats.Blocked.Add(-1)
	l := c.conn.Loop()
	w.loop, w.nowMs, w.mono = l, l.NowMs, l.Mono
	w.ended = 0
	c.out.Proto = c.sess.Proto()
	if w.serve(c, argv); c.postponed == nil {
		c.parkedUntil, c.prepared = 0, nil
	}
	w.holdReply(c)
	c.updateCost()
	c.conn.Resume()
}

// cancelWait undoes setAside. On the client's loop.
func (w *worker) cancelWait(c *client) {
	w.d.unhold(c)
	c.sess.Clear(session.Blocked | session.AskingOnce)
	c.updateCost()
	c.conn.UnlimitInput()
	c.conn.Resume()
}

// burdensSnapshot reports whether a call may add to the memory of the running snapshot. REQUIRES: its stripes are held.
func (w *worker) burdensSnapshot(c *client, cmd *command.Command, argv [][]byte, flags command.Flags) bool {
	if flags&(command.Write|command.MayReplicate) == 0 {
		return false
	}
	if flags&command.RunsScript != 0 { // it may write keys that it did not name
		return true
	}
	for call := range w.d.callsOf(c, cmd, argv) {
		if call.cmd.FlagsOf(call.argv)&command.Write == 0 {
			continue
		}
		other, crosses := call.in.Destination(call.cmd, call.argv)
		refs, _ := call.cmd.KeysOf(call.argv, nil, false)
		for _, r := range refs {
			key := call.argv[r.Index]
			if w.txn.BurdensSnapshot(call.in.DB, key) || crosses && w.txn.BurdensSnapshot(other, key) {
				return true
			}
		}
	}
	return false
}

// awaitSnapshot postpones a call that ThrottleWrites concerns, and reports whether it did. REQUIRES: its stripes are held.
func (w *worker) awaitSnapshot(c *client, cmd *command.Command, argv [][]byte, flags command.Flags) bool {
	if !c.policy.mayWait || !w.burdensSnapshot(c, cmd, argv, flags) {
		return false
	}
	d := w.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if h := d.holds.Load(); h == nil || !h.writes {
		return false
	}
	w.setAside(c, argv)
	c.conn.LimitInput()
	d.mu.slotWaiters.add(c)
	return true
}

// wholeDatabaseUse reports whether a request reads or writes keys that it does not name. The calls of a script are checked one by
// one, by scriptMeetsHold.
func (w *worker) wholeDatabaseUse(c *client, cmd *command.Command) (scans, flushes bool) {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if f := call.cmd.FlagsOf(call.argv); f&command.WholeDB != 0 && call.cmd.Group != command.Scripting {
			scans, flushes = scans || f&command.ReadOnly != 0, flushes || f&command.Write != 0
		}
	}
	return scans, flushes
}

const errScriptHeld resp.Error = "ERR Script attempted to access a slot that it did not declare and that a cross-shard transaction holds"

// scriptMeetsHold refuses a script's call on a held slot, because a script cannot wait. REQUIRES: the call's stripes are held.
func (w *worker) scriptMeetsHold(cmd *command.Command, argv [][]byte, flags command.Flags) bool {
	d := w.d
	if d.units.count.Load() == 0 || !w.client.policy.checked {
		return false
	}
	if flags&command.WholeDB != 0 && flags&command.Write != 0 {
		d.units.mu.Lock()
		defer d.units.mu.Unlock()
		_, locked := d.oldestLocked(HoldShared)
		return locked
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], false)
	return slices.ContainsFunc(w.refs, func(r command.KeyRef) bool { return d.held([]slot.Slot{slot.Of(argv[r.Index])}, flags) })
}
