package endpoint

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// This file decides which requests with several slots can do without a transaction across shards.

// usesOnlyItsKeys reports whether a command needs nothing but the keys that it names.
func usesOnlyItsKeys(cmd *command.Command, argv [][]byte) bool {
	return dispatch.Executable(cmd) && cmd.FlagsOf(argv)&(command.RunsScript|command.WholeDB) == 0
}

// shareShard reports whether one shard owns all slots and can run a request on them.
func shareShard(v *topology.View, slots []slot.Slot) bool {
	return v.Owner != nil && !slices.ContainsFunc(slots, func(s slot.Slot) bool { return v.Owner[s] != v.Owner[slots[0]] })
}

// fitsOneShard reports whether a transaction can be forwarded as it is.
func (u *Unit) fitsOneShard(v *topology.View) bool {
	return u.Multi && shareShard(v, u.Slots) && !slices.ContainsFunc(u.Commands, func(c Command) bool { return !usesOnlyItsKeys(c.Cmd, c.Argv) })
}

// mayScatter reports whether the client's requests may be sent to several shards at once. anyCopy is request.anyCopy.
func (c *conn) mayScatter(anyCopy bool) bool {
	return !c.loop.single && !c.needsPin(anyCopy)
}

// splitOf returns how a scatter divides a command, or 0 if it cannot.
func (c *conn) splitOf(p *plan, cmd *command.Command, argv [][]byte, anyCopy bool) dist.Split {
	if !cmd.Dist.Has(dist.Relaxable) || !c.mayScatter(anyCopy) || (len(argv)-1)%wordsPerKey(cmd.Dist.Split) != 0 ||
		!p.read && !c.loop.e.deps.Settings().Split {
		return 0
	}
	return cmd.Dist.Split
}

func wordsPerKey(how dist.Split) int {
	if how == dist.SetByKey {
		return 2
	}
	return 1
}

// A run is a series of queued reads that are sent to all their shards at once. It takes two round trips, so it pays off from this many
// steps in turn. Writes form no runs: if a node stalled, a later write could take effect before an earlier one.
const minReadSteps = 3

// nextRun returns the number of leading unsent requests that may join a run, and the round trips that they would take in turn.
func (c *conn) nextRun() (n, steps int) {
	var last *peer
	for ; c.unsent+n < c.queue.len(); n++ {
		r := c.queue.at(c.unsent + n)
		if r.done || r.spread || r.tries <= 0 {
			break
		}
		if p := c.loop.owner(r.slot); r.split != 0 && !shareShard(c.loop.view, r.slots) {
			steps += minReadSteps
		} else if p != last {
			last, steps = p, steps+1
		}
	}
	return n, steps
}

// startRun tries to start a run with the next request, and reports whether it did. crosses says that this request has keys on
// several shards. REQUIRES: the earlier requests are answered.
func (c *conn) startRun(first *request, crosses bool) bool {
	if first.anyCopy {
		return c.startReaderRun(crosses)
	}
	if c.retrying || !crosses && c.queue.len()-c.unsent < minReadSteps || !c.mayScatter(false) {
		return false
	}
	set := c.loop.e.deps.Settings()
	if !crosses && c.parallelMode() {
		return false
	}
	if first.split != 0 && !first.read {
		return crosses && set.Split && c.startScatter(1, false)
	}
	n, steps := c.nextRun()
	return steps >= minReadSteps && c.startScatter(n, !set.Split || n > 1 && !c.parallelMode())
}

// startReaderRun is startRun for reads that any copy may serve. They need no order between shards and no validation, so a run only
// serves to divide the requests that have keys on several shards.
func (c *conn) startReaderRun(crosses bool) bool {
	if !c.mayScatter(true) || c.retrying && !crosses {
		return false
	}
	n, divides := 0, false
	for ; c.unsent+n < c.queue.len() && n < c.reader.maxRun; n++ {
		r := c.queue.at(c.unsent + n)
		if r.done || r.spread || r.tries <= 0 || !r.anyCopy {
			break
		}
		divides = divides || r.split != 0 && !shareShard(c.loop.view, r.slots)
	}
	c.reader.maxRun = min(c.reader.maxRun+c.reader.maxRun/4+1, maxQueued)
	return divides && c.startScatter(n, false)
}

// collect delays sending until the requests that the client has sent together are queued, so that they can form a run.
func (c *conn) collect() {
	if !c.collecting {
		c.collecting = true
		c.loop.events.Post(c.flush) // the rest of the input may be incomplete
	}
}

func (c *conn) flush() {
	if c.collecting {
		c.collecting = false
		c.advance()
	}
}
