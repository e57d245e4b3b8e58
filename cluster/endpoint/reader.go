package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/replicas"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// This file sends the reads of the reader port's clients to the copy that package replicas chooses. They take the lanes for readers,
// which carry nothing else and can therefore be closed at any time.

// avoidFor is how long a loop avoids a node that could not take a read. By then the monitor has judged it.
const avoidFor = 500 * time.Millisecond

// reader is the state of a client of the reader port. Owned by its loop.
type reader struct {
	serial  uint32
	choices map[*shardCopies]*choice
	last    *choice        // saves a lookup in choices
	doubted []*shardCopies // whose replica has declined a request that is still queued
	maxRun  int            // bounds the requests of a scatter; see retriesOnCopies
}

// choice is the copy of one shard that a client reads from.
type choice struct {
	shard *shardCopies
	peer  *peer // nil if no copy is fit
	round uint64
}

// shardCopies is the input of replicas.Choose for one shard. Owned by the loop.
type shardCopies struct {
	peers []*peer
	all   []replicas.Copy // parallel to peers
}

// copyTable is a loop's version of the monitor's fitnessTable. Owned by the loop.
type copyTable struct {
	shards map[bus.ShardID]*shardCopies
	source *fitnessTable
	round  uint64 // counts the updates
	until  int64  // when the next update is due; 0 for at once
	stale  bool   // the source has expired
}

// readsCopies reports whether the client's plain reads may go to replicas now.
func (c *conn) readsCopies() bool {
	if c.reader == nil || len(c.watches) > 0 {
		return false
	}
	tracksPlainReads := c.sess.Any(session.Tracking) && !c.sess.Any(session.TrackOptIn)
	return !tracksPlainReads && c.loop.e.deps.Data.ReplicaReads()
}

// nextReadsCopies is readsCopies for the request or transaction that has not been accepted yet. Only a primary can track it.
func (c *conn) nextReadsCopies() bool { return c.readsCopies() && !c.sess.Any(session.TrackCaching) }

// target returns the node that gets a request for a slot, or nil. anyCopy is request.anyCopy.
func (c *conn) target(s slot.Slot, anyCopy bool) *peer {
	l := c.loop
	owner := l.owner(s)
	if !anyCopy || owner == nil {
		return owner
	}
	l.refreshCopies()
	shard := owner.shard
	if l.copies.stale || owner.fit && slices.Contains(c.reader.doubted, shard) {
		return owner
	}
	chosen := c.reader.choiceFor(shard)
	if chosen.round != l.copies.round {
		i := replicas.Choose(shard.all, slices.Index(shard.peers, chosen.peer), c.reader.serial)
		chosen.round = l.copies.round
		chosen.peer = nil
		if i != replicas.None {
			chosen.peer = shard.peers[i]
		}
	}
	if chosen.peer == nil {
		return owner
	}
	return chosen.peer
}

func (r *reader) choiceFor(shard *shardCopies) *choice {
	if r.last != nil && r.last.shard == shard {
		return r.last
	}
	r.last = r.choices[shard]
	if r.last == nil {
		r.last = &choice{shard: shard}
		r.choices[shard] = r.last
	}
	return r.last
}

func (l *loop) refreshCopies() {
	if l.events.Mono >= l.copies.until || l.copies.source != l.e.monitor.fitness.Load() {
		l.updateCopies()
	}
}

func (l *loop) updateCopies() {
	t := &l.copies
	now := l.now()
	current := l.e.monitor.fitness.Load()
	t.round++
	t.until = l.events.Mono + int64(tickEvery)
	t.source = current
	t.stale = current == nil || now > current.until
	if t.stale {
		current = new(fitnessTable)
	}
	shards := make(map[bus.ShardID]*shardCopies, len(t.shards))
	for _, p := range l.byIndex {
		n := p.node
		if shards[n.Shard] == nil {
			shard := t.shards[n.Shard]
			if shard == nil {
				shard = new(shardCopies)
			}
			shard.peers, shard.all = shard.peers[:0], shard.all[:0]
			shards[n.Shard] = shard
		}
		fitness := current.byNode[n.ID]
		fitSince := max(fitness.FitSince, p.avoidUntil)
		p.shard = shards[n.Shard]
		p.fit = fitness.Fit && now >= p.avoidUntil
		p.silent = fitness.Silent
		if n.Witness || n.Handshake || n.Role == topology.RolePrimary && n.SlotCount == 0 {
			continue
		}
		p.shard.peers = append(p.shard.peers, p)
		p.shard.all = append(p.shard.all, replicas.Copy{
			Own: n.Myself, SameZone: n.Zone != "" && n.Zone == l.self.node.Zone, Primary: n.Role == topology.RolePrimary,
			Fit: p.fit, FitFor: max(now-fitSince, 0),
		})
	}
	t.shards = shards
}

// unavailable reports whether a reason for a missing reply concerns the node, and not the request's slot.
func unavailable(reason resp.Error) bool {
	switch reason.Code() {
	case "CLUSTERDOWN", "LOADING", "MASTERDOWN", "BUSY":
		return true
	}
	return false
}

// concernsRequest reports whether a reason for a missing reply says nothing about the node or its data.
func concernsRequest(reason resp.Error) bool {
	return reason == forwarding.LinkSkipped || reason == forwarding.LinkMustWait || reason == forwarding.LinkNoScript || reason.Code() == "ERR"
}

// reroute makes the next attempt of a read leave a node that has not answered it. It reports whether another copy should get that
// attempt. Otherwise the reason is handled as on the endpoint.
func (c *conn) reroute(from *peer, reason resp.Error) bool {
	l := c.loop
	l.refreshCopies()
	switch {
	case unavailable(reason):
		from.avoidUntil = l.now() + avoidFor
		l.copies.until = 0
		return true
	case from.node.Role == topology.RolePrimary || concernsRequest(reason):
		return false
	}
	if !slices.Contains(c.reader.doubted, from.shard) {
		c.reader.doubted = append(c.reader.doubted, from.shard)
	}
	return true
}

// errOtherCopy replaces the reason of a replica, whose redirection would bypass the choice of copy.
const errOtherCopy resp.Error = "TRYAGAIN the replica cannot serve the slot now"

// readFailed is failed for a request that any copy may serve.
func (c *conn) readFailed(r *request, from *peer, reason resp.Error) {
	s, bound := forwarding.LinkScriptSlot(reason)
	if (!bound || s == r.slot) && c.reroute(from, reason) && !unavailable(reason) {
		reason = errOtherCopy
	}
	c.failed(r, reason)
}

// leaveSilentCopies takes back the reads from silent nodes. Those on a primary stay if no other copy could serve them.
func (l *loop) leaveSilentCopies() {
	if !l.e.deps.Ports.HasReader() {
		return
	}
	l.refreshCopies()
	for _, p := range l.byIndex {
		hasOther := slices.ContainsFunc(p.shard.all, func(c replicas.Copy) bool { return c.Fit })
		if !p.silent || p.node.SlotCount > 0 && !hasOther {
			continue
		}
		for _, k := range p.byLane[laneReadFast:] {
			if k != nil {
				k.close()
			}
		}
	}
}

// countRead counts a read of a client of the reader port.
func (l *loop) countRead(from *peer) {
	switch {
	case from == l.self:
		l.reads.local.Inc()
	case from.node.Role == topology.RoleReplica:
		l.reads.replica.Inc()
	default:
		l.reads.primary.Inc()
	}
}
