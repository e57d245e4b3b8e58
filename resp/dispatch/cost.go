package dispatch

import (
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/session"
)

// cost is what a client adds to the node's totals beside its connection. The totals are maintained as clients change, so that
// INFO does not visit every client.
type cost struct {
	session   int64 // Session.Bytes
	blocked   int64 // bytes of the call that is parked, set aside or running as a job
	steps     int64 // the part of blocked that a job reports as its Bytes
	forwarded int64 // requests and replies of an endpoint client that are in transit
	watching  int64 // 1 if it watches keys
	reserved  int64 // state beyond connectionAllowance
	noEvict   bool
}

// sessionChanged reports whether the last command changed the client's cost.
func (c *client) sessionChanged() bool {
	return c.sess.Bytes() != c.cost.session || c.sess.Any(session.NoEvict) != c.cost.noEvict
}

// updateCost publishes the client's cost. On the client's loop.
func (c *client) updateCost() {
	now := cost{session: c.sess.Bytes(), watching: int64(min(c.sess.Watching(), 1)), noEvict: c.sess.Any(session.NoEvict)}
	now.blocked = blocking.CallBytes(c.pending.argv)
	now.blocked += c.blocked.Ticket().Bytes() + c.job.size()
	if c.job != nil && c.job.steps != nil {
		now.steps = c.job.steps.Bytes()
	}
	now.forwarded = c.hook().Bytes()
	now.reserved = max(0, c.stateBytes()-connectionAllowance)
	c.setCost(now)
	state := now.session
	if cache := c.cache.Load(); cache != nil {
		state += cache.Bytes()
	}
	c.conn.SetStateCost(state + c.blocked.Ticket().Bytes())
	c.conn.SetCost(state+now.blocked+now.forwarded, now.noEvict)
}

func (c *client) setCost(now cost) {
	if n := now.watching - c.cost.watching; n != 0 {
		c.w.d.Stats.Watching.Add(n)
	}
	if n := now.blocked - c.cost.blocked; n != 0 {
		c.w.d.Stats.BlockedBytes.Add(n)
	}
	if n := now.reserved - c.cost.reserved; n != 0 {
		c.w.d.connectionState.Add(n)
	}
	c.w.d.Budget().AddJobBytes(now.steps - c.cost.steps)
	c.cost = now
}

// stateBytes is the memory that the client's commands have left behind. On the client's loop.
func (c *client) stateBytes() int64 {
	n := c.sess.Bytes() + c.blocked.Ticket().Bytes()
	if s := c.subs.Load(); s != nil {
		n += s.Bytes()
	}
	if cache := c.cache.Load(); cache != nil {
		n += cache.Bytes()
	}
	return n
}
