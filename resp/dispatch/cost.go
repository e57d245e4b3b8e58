package dispatch

import "github.com/sextantdb/sextant/resp/session"

// cost is what a client adds to the node's totals beside its connection. The totals are maintained as clients change, so that
// INFO does not visit every client.
type cost struct {
	session  int64 // Session.Bytes
	watching int64 // 1 if it watches keys
	noEvict  bool
}

// sessionChanged reports whether the last command changed the client's cost.
func (c *client) sessionChanged() bool {
	return c.sess.Bytes() != c.cost.session || c.sess.Any(session.NoEvict) != c.cost.noEvict
}

// updateCost publishes the client's cost. On the client's loop.
func (c *client) updateCost() {
	now := cost{session: c.sess.Bytes(), watching: int64(min(c.sess.Watching(), 1)), noEvict: c.sess.Any(session.NoEvict)}
	c.setCost(now)
	bytes := now.session
	if cache := c.cache.Load(); cache != nil {
		bytes += cache.Bytes()
	}
	c.conn.SetCost(bytes, now.noEvict)
}

func (c *client) setCost(now cost) {
	if n := now.watching - c.cost.watching; n != 0 {
		c.w.d.Stats.Watching.Add(n)
	}
	c.cost = now
}
