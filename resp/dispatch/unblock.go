package dispatch

import "github.com/sextantdb/sextant/resp"

// Changed serves the clients that wait for keys, after a full sync has replaced the data set. Any goroutine may call it.
func (d *Dispatcher) Changed(nowMs int64) {
	d.AllStale(nil)
	if d.Stats.BlockingKeys.Load() == 0 {
		return
	}
	w := d.newBackgroundWorker()
	w.nowMs = nowMs
	w.waker.ServeAll(nowMs)
}

// UnblockAll answers err to every client that waits for data and closes it, because the node's role has changed. No client that
// parked before the call is served after it returns.
func (d *Dispatcher) UnblockAll(err resp.Error, nowMs int64) {
	d.blocked.FailAll(nowMs, err, true)
	d.each(func(c *client) { d.unblock(c, err, true) })
}

// Unblock wakes a client parked for data as if its time had run out, or with err when that is
// not empty (CLIENT UNBLOCK). It reports whether the client was parked so. Any goroutine; the
// answer is sure only about the moment of asking.
func (d *Dispatcher) Unblock(id int64, err resp.Error) bool {
	c := d.find(id)
	if c != nil && c.hook().IsEntry() && c.blocked.Waiting.Load() {
		c.conn.Do(func() { c.hook().Unblock(err != "") })
		return true
	}
	return c != nil && d.unblock(c, err, false)
}

func (d *Dispatcher) unblock(c *client, err resp.Error, closing bool) bool {
	if !c.blocked.Waiting.Load() {
		return false
	}
	c.conn.Do(func() {
		if t := c.blocked.Ticket(); t != nil && t.ForData() {
			t.End(err, closing)
		}
	})
	return true
}

// Listen calls changed whenever a write leaves one of keys in existence, until stop is called. changed runs under the key's stripe
// and must not block. Neither Listen nor stop may be called on an event loop.
func (d *Dispatcher) Listen(db int, keys [][]byte, changed func()) (stop func()) {
	return d.blocked.Listen(db, keys, changed)
}
