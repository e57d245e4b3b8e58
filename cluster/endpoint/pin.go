package endpoint

import (
	"context"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Watches and client-side caching are state in a session on the owner, so a client that uses them has its own link to that node.
// The owner tracks the link's reads and sends invalidations over it. When they may be incomplete, because the link has failed or
// slots have moved, the client is told to drop its whole cache.

// tracking is the CLIENT TRACKING state of a link.
type tracking struct {
	on, broadcast, noLoop bool
	prefixes              []string
	slots                 []slot.Range // that the node owned when the client was last up to date
}

// needsPin reports whether a request must take the client's own link. anyCopy is request.anyCopy.
func (c *conn) needsPin(anyCopy bool) bool { return !anyCopy && c.sess.Any(session.Tracking) }

// pin returns the client's own link to a node.
func (c *conn) pin(p *peer) *link {
	for _, k := range c.pins {
		if k.peer == p {
			return k
		}
	}
	k := p.acquire()
	k.pinnedBy, c.pins = c, append(c.pins, k)
	c.setUpTracking(k)
	return k
}

// releasePins gives up the links that hold no state of the client.
func (c *conn) releasePins() {
	if len(c.pins) == 0 || c.task != nil || c.sess.Any(session.Tracking) && !c.closed {
		return
	}
	pins := c.pins
	c.pins = nil
	for _, k := range pins {
		if k.watched {
			c.pins = append(c.pins, k)
			continue
		}
		k.pinnedBy = nil
		k.release()
	}
}

func (c *conn) pinLost(k *link) {
	k.pinnedBy = nil
	c.pins = slices.DeleteFunc(c.pins, func(other *link) bool { return other == k })
	if k.tracking.on && k.ready {
		c.invalidate(nil)
	}
	if k.tracking.broadcast {
		c.missedBroadcasts = true
	}
}

// invalidate passes an invalidation to the client. It must not overtake a reply that is on its way through a handler, or the client
// would cache the old value with no invalidation to come.
func (c *conn) invalidate(keys [][]byte) {
	if t := c.task; t != nil && t.hasValues {
		t.invalidations = append(t.invalidations, keys)
		return
	}
	c.entry.Invalidate(keys)
}

// untracked reports whether the client's next read is exempt from tracking.
func (c *conn) untracked(caching bool) bool {
	return c.sess.Any(session.TrackOptIn) && !caching || c.sess.Any(session.TrackOptOut) && caching
}

// syncTracking applies a change of CLIENT TRACKING to the links. REQUIRES: the queue is empty.
func (c *conn) syncTracking() {
	l := c.loop
	on := c.sess.Any(session.Tracking)
	if !on && !c.tracks {
		return
	}
	c.tracks = on
	if on {
		l.trackers[c] = struct{}{}
		l.needTick()
	} else {
		delete(l.trackers, c)
	}
	for _, k := range slices.Clone(c.pins) {
		c.setUpTracking(k)
	}
	c.releasePins()
	if c.sess.Any(session.TrackBroadcast) {
		c.pinPrimaries()
	}
}

// setUpTracking sends what makes the link track as the client does.
func (c *conn) setUpTracking(k *link) {
	have := k.tracking
	want := tracking{on: c.sess.Any(session.Tracking), broadcast: c.sess.Any(session.TrackBroadcast), noLoop: c.sess.Any(session.TrackNoLoop)}
	argv := []string{"CLIENT", "TRACKING", "ON", "OPTOUT"}
	if want.broadcast {
		argv[3], want.prefixes = "BCAST", c.entry.TrackedPrefixes()
		for _, prefix := range want.prefixes {
			if !slices.Contains(have.prefixes, prefix) {
				argv = append(argv, "PREFIX", prefix)
			}
		}
	}
	if want.on == have.on && want.noLoop == have.noLoop && len(argv) == 4 {
		return
	}
	want.slots = have.slots
	if !have.on {
		want.slots = k.peer.node.Ranges
	}
	if want.noLoop {
		argv = append(argv, "NOLOOP")
	}
	if !want.on {
		argv = []string{"CLIENT", "TRACKING", "OFF"}
	}
	k.tracking = want
	x := c.linkContext()
	x.Flags |= forwarding.LinkMayWait
	k.send(&request{raw: resp.AppendCommandStrings(nil, argv...), call: new(callState)}, &x)
}

// pinPrimaries opens the links over which a broadcasting client hears of changes.
func (c *conn) pinPrimaries() {
	for _, p := range c.loop.byIndex {
		if p.node.SlotCount > 0 {
			c.pin(p)
		}
	}
}

// confirmBroadcast is the Handler that answers CLIENT TRACKING BCAST once every primary tracks for the client.
func confirmBroadcast(ctx context.Context, c *Client, _ *Unit, out *resp.Writer) error {
	shards, _ := c.Shards()
	for _, shard := range shards {
		a := c.prepare(Call{Argv: [][]byte{[]byte("PING")}, AsNode: true})
		a.pinned, a.node = true, shard.Primary
		_, _ = c.try(ctx, a) // for a primary that is down, followTopology takes over
	}
	out.OK()
	return nil
}

// followTopology drops the client's cache if keys have changed their owner.
func (c *conn) followTopology() {
	stale := false
	for _, k := range c.pins {
		stale = stale || !covers(k.peer.node.Ranges, k.tracking.slots)
		k.tracking.slots = k.peer.node.Ranges
	}
	if c.sess.Any(session.TrackBroadcast) {
		// Changes are missed until every primary tracks for the client, so its cache is dropped again then.
		c.pinPrimaries()
		c.missedBroadcasts = c.missedBroadcasts || stale
		if c.missedBroadcasts && !slices.ContainsFunc(c.pins, func(k *link) bool { return !k.ready || k.settingUp() }) {
			c.missedBroadcasts, stale = false, true
		}
	}
	if stale {
		c.invalidate(nil)
	}
}

// settingUp reports whether the node has yet to confirm the link's first request.
func (k *link) settingUp() bool {
	return k.sent.len() > 0 && k.sent.at(0).call != nil && k.sent.at(0).call.done == nil
}

// covers reports whether have includes all of want. Both are sorted and merged.
func covers(have, want []slot.Range) bool {
	for _, w := range want {
		for len(have) > 0 && have[0].Last < w.First {
			have = have[1:]
		}
		if len(have) == 0 || have[0].First > w.First || have[0].Last < w.Last {
			return false
		}
	}
	return true
}

// unblock runs CLIENT UNBLOCK for the link on its node.
func (k *link) unblock(withError bool) {
	argv := []string{"CLIENT", "UNBLOCK", strconv.FormatInt(k.remote, 10), "TIMEOUT"}
	if withError {
		argv[3] = "ERROR"
	}
	k.retired = true // the command may arrive late, and must not hit the link's next user
	r := &request{raw: resp.AppendCommandStrings(nil, argv...), call: &callState{done: func(result) {}}}
	k.peer.shared(laneCalls).send(r, &forwarding.LinkContext{Flags: forwarding.LinkAsNode})
}
