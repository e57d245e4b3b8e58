package dispatch

import "github.com/sextantdb/sextant/resp/command"

// ThrottleWrites makes the writes that would add to the memory of the running snapshot wait, or lets them continue. Other
// commands, expiry and eviction go on, and so does a running script. The caller may hold stripes.
func (d *Dispatcher) ThrottleWrites(on bool) {
	d.changeHolds(func(h *slotHolds) { h.writes = on })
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
