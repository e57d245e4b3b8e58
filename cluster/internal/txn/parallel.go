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
	// Pipelined is AtOnce for commands that need order but not atomicity. When all slots are held, each shard runs its part, with no
	// intent and no decision. After the status OK, a nil reply means that its command has not run and never will.
	Pipelined
)

// mayHoldAtOnce reports whether the calls of all shards are known and small, and each shard has answered its last request.
func (c *Coordinator) mayHoldAtOnce() bool {
	return len(c.parts) > 1 && c.unit.Plan == nil && c.timeouts.Extension == 0 &&
		!slices.ContainsFunc(c.parts, func(p *part) bool { return c.net.Epoch(p.Node) == 0 })
}

// holdAtOnce sends all holds. It waits for every answer even after a refusal, because a Release could overtake its Hold.
//
// An intent may now exist before the home has its hold, so the home could report an abort and then grant the hold. The attempt
// therefore continues only if the home's epoch is still the one from before the attempt.
func (c *Coordinator) holdAtOnce(order Order) {
	pending, limits := len(c.parts), c.left
	var refusal Response
	for _, p := range c.parts {
		r, epoch := &Request{ID: c.id}, c.net.Epoch(p.Node)
		if order == AtOnce && p != c.home && len(p.calls) > 0 { // a shard that is only read confirms when all slots are held
			r = c.next(p)
		}
		r.Kind, r.Then, r.Lock, p.asked = Hold, r.Kind, &p.lock, true
		p.lock.Limits, p.lock.Order = limits, order
		c.net.Call(p.Node, r, c.timeouts.Hold, func(got Response) {
			if got.Status != OK || len(got.Reads) != len(p.readAt) {
				refusal = got
			} else if c.held(p, r, got); c.left.ReadBytes < 0 || order == AtOnce && p == c.home && got.Epoch != epoch {
				refusal = Response{Status: Busy}
			}
			switch pending--; {
			case pending > 0:
			case refusal.Status != 0:
				c.abort(refusal)
			case order == Pipelined:
				c.runAll()
			default:
				c.prepare()
			}
		})
	}
}

// runAll has each shard run its part of a pipeline. A shard that is Busy keeps its hold until that times out.
func (c *Coordinator) runAll() {
	pending, res := len(c.parts), Result{Status: OK, Replies: c.replies}
	for _, p := range c.parts {
		r := &Request{Kind: Run, ID: c.id, Calls: p.calls}
		if len(p.calls) == 0 {
			r.Kind = Confirm
		}
		var send func()
		send = func() {
			c.net.Call(p.Node, r, c.timeouts.Finish, func(got Response) {
				switch {
				case got.Status == Busy:
					c.net.After(c.timeouts.Retry()/4, send)
					return
				case got.Status == OK && len(got.Results) == len(p.calls):
					c.collect(p.callAt, got.Results)
				case r.Kind == Run && (got.Status == Lost || got.Status == OK):
					res.Status = Lost
				default:
					c.collect(p.readAt, make([][]byte, len(p.readAt)))
				}
				if pending--; pending == 0 {
					c.finish(res)
				}
			})
		}
		send()
	}
}

// runPart runs a shard's part of a pipeline. The other shards run theirs regardless, so a pause must not end the hold.
func (p *Participant) runPart(h *hold, r *Request, reply func(Response)) {
	results, ok := p.shard.Write(&Write{ID: h.id, Calls: r.Calls, NowMs: h.nowMs, Proto: h.lock.Proto, Env: h.env, Release: true, Recovery: true})
	if !ok {
		reply(Response{Status: Busy})
		return
	}
	p.drop(h)
	p.shard.Commit(Visible, func() { reply(Response{Status: OK, Results: results}) })
}
