package dispatch

import "github.com/sextantdb/sextant/resp"

// handingOver reports whether a planned failover holds writes. Blocked clients keep waiting meanwhile,
// because their slots have no serving primary until the successor is elected.
func (d *Dispatcher) handingOver() bool { return d.barrier.Holders()&HoldHandover != 0 }

// Demoted ends the waits that a replica cannot serve. In a cluster, clients that wait for keys are
// left to the router, which redirects them. All others get err and are disconnected.
func (d *Dispatcher) Demoted(err resp.Error, nowMs int64) {
	if d.router == nil {
		d.UnblockAll(err, nowMs)
		return
	}
	d.each(func(c *client) {
		if !c.blocked.Waiting.Load() {
			return
		}
		c.conn.Do(func() {
			if t := c.blocked.Ticket(); t != nil && t.ForData() && !t.Keyed() {
				t.End(err, true)
			}
		})
	})
}
