package txn

import "slices"

// Order says how an attempt takes its holds.
type Order uint8

const (
	// InTurn holds one shard after the other, and waits for slots that are in use.
	InTurn Order = iota
	// AtOnce holds and prepares on all shards in one round, if the unit allows that. It cannot deadlock, because it never waits: the
	// attempt ends as Busy instead.
	AtOnce
)

// mayHoldAtOnce reports whether the calls of all shards are known and small, and each shard has answered its last request.
func (c *Coordinator) mayHoldAtOnce() bool {
	return len(c.parts) > 1 && c.unit.Plan == nil && c.timeouts.Extension == 0 &&
		!slices.ContainsFunc(c.parts, func(p *part) bool { return c.net.Epoch(p.Node) == 0 })
}

// holdAtOnce sends the Hold requests to all shards in parallel. It waits for every answer even after a refusal, because
// a Release sent earlier could arrive before its Hold.
//
// A shard can now store its intent before the home has received its Hold. If that shard inquires, the home reports an
// abort, and the shard drops the intent. The home could then still grant the Hold, and a Decide would apply only a part
// of the unit. Each reported abort changes Response.Epoch, so the coordinator continues only if the home returns the
// value that it had before the attempt.
func (c *Coordinator) holdAtOnce() {
	pending, limits := len(c.parts), c.left
	var refusal Response
	for _, p := range c.parts {
		r, epoch := &Request{ID: c.id}, c.net.Epoch(p.Node)
		if p != c.home && len(p.calls) > 0 { // a shard that is only read confirms when all slots are held
			r = c.next(p)
		}
		r.Kind, r.Then, r.Lock, p.asked = Hold, r.Kind, &p.lock, true
		p.lock.Limits, p.lock.Order = limits, AtOnce
		c.net.Call(p.Node, r, c.timeouts.Hold, func(got Response) {
			if got.Status != OK || len(got.Reads) != len(p.readAt) {
				refusal = got
			} else {
				c.held(p, r, got)
				if c.left.ReadBytes < 0 || p == c.home && got.Epoch != epoch {
					refusal = Response{Status: Busy}
				}
			}
			pending--
			switch {
			case pending > 0:
			case refusal.Status != 0:
				c.abort(refusal)
			default:
				c.prepare()
			}
		})
	}
}
