package census

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
	"github.com/sextantdb/sextant/resp/channel"
)

const (
	// tick paces the checks for changed connections, which have no signal.
	tick = 250 * time.Millisecond
	// idleTick replaces tick while no node has had a subscriber.
	idleTick = time.Second
	// waitLimit is how long a subscription waits for a peer. Later ones do not wait for that peer until it has caught up.
	waitLimit = 500 * time.Millisecond
	// restartAfter is how long an update may be unanswered before all counts are sent again.
	restartAfter = 3 * time.Second
	// updateBytes is the size at which an update is full. A longer pattern is not counted on other nodes.
	updateBytes = 64 << 10
	countBytes  = 16
)

type subscription struct {
	kind channel.Kind
	name string
}

// claim stands for subscriptions that wait for their confirmation, and so are not in the registry yet.
type claim struct{ clients, count int }

type ack struct {
	from        bus.NodeID
	serial, seq uint64 // seq is 0 in a request for topics
	omit        topics
}

type waiter struct {
	ready func()
	since time.Time
	round uint64 // that took its claims from the inbox, or a later one
}

// news is the input of one round of the sender.
type news struct {
	changed []subscription
	acks    []ack
	waiters []waiter
}

func (c *Census) post(edit func(*news)) {
	c.inbox.Lock()
	edit(&c.inbox.news)
	c.inbox.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *Census) changed(k channel.Kind, name string) {
	if c.active.Load() {
		c.post(func(n *news) { n.changed = append(n.changed, subscription{k, name}) })
	}
}

// Claim and Release are those of pubsub.Others.
func (c *Census) Claim(k channel.Kind, names [][]byte) (await func(ready func())) {
	c.adjustClaims(k, names, 1)
	if len(c.links.Peers()) == 0 {
		return nil
	}
	since := time.Now()
	return func(ready func()) {
		c.post(func(n *news) { n.waiters = append(n.waiters, waiter{ready: ready, since: since}) })
	}
}

func (c *Census) Release(k channel.Kind, names [][]byte) { c.adjustClaims(k, names, -1) }

func (c *Census) adjustClaims(k channel.Kind, names [][]byte, by int) {
	for _, name := range names {
		s := subscription{k, string(name)}
		c.inbox.Lock()
		if clients := c.inbox.claims[s].clients + by; clients > 0 {
			c.inbox.claims[s] = claim{clients, clients + c.local.Subscribers(k, name)}
		} else {
			delete(c.inbox.claims, s)
		}
		c.inbox.Unlock()
		c.changed(k, s.name)
	}
}

// countOf does not add the claims to the registry's count, because a client is in both just before its Release.
func (c *Census) countOf(s subscription) uint32 {
	c.inbox.Lock()
	defer c.inbox.Unlock()
	return uint32(max(c.inbox.claims[s].count, c.local.Subscribers(s.kind, []byte(s.name))))
}

func (c *Census) subscriptions() (all []subscription) {
	c.inbox.Lock()
	for s := range c.inbox.claims {
		all = append(all, s)
	}
	c.inbox.Unlock()
	for k, names := range map[channel.Kind][]string{
		channel.Channel: c.local.Matching(channel.Channel, nil), channel.Shard: c.local.Matching(channel.Shard, nil), channel.Pattern: c.local.Patterns(),
	} {
		for _, name := range names {
			all = append(all, subscription{k, name})
		}
	}
	return all
}

// peer is the sender's state for one connection. At most one update is unanswered, so updates coalesce under load.
type peer struct {
	serial   uint64
	unsent   map[subscription]struct{} // nil before the first update
	inFlight uint64                    // the round of the unanswered update, or 0
	complete bool                      // that update left nothing unsent
	sentAt   time.Time
	knows    uint64 // the last round of which it has all changes
	overdue  bool

	omit    topics // that it does not need
	drop    topics // omitted since the last update
	filling topics // some of their counts are unsent since it began to need them
	asked   bool   // it waits for an update, even without counts
}

// need takes the topics that the peer does without.
func (s *sender) need(p *peer, omit topics) {
	added := p.omit &^ omit
	p.omit, p.drop, p.filling = omit, p.drop|omit&^p.omit, p.filling|added
	if added != 0 && p.unsent != nil {
		for _, sub := range s.subscriptions() {
			if sub.in(added) {
				p.unsent[sub] = struct{}{}
			}
		}
	}
}

// sender is owned by Run.
type sender struct {
	*Census
	round   uint64
	peers   map[bus.NodeID]*peer
	waiters []waiter
}

// Run sends this node's counts until quit is closed.
func (c *Census) Run(quit <-chan struct{}) {
	s, timer := sender{Census: c}, time.NewTimer(tick)
	defer timer.Stop()
	demand := time.NewTicker(demandLasts)
	defer demand.Stop()
	for idle := false; ; {
		select {
		case <-quit:
			return
		case <-timer.C:
			period := tick
			idle = c.reviewTables() == 0 && s.peers == nil && c.local.Clients() == 0
			if idle {
				period = idleTick
			}
			timer.Reset(coalesce.Next(period))
		case <-demand.C:
			c.usedBefore.Store(c.used.Load())
			c.used.Store(0)
		case <-c.wake:
			if idle {
				idle = false
				timer.Reset(tick)
			}
		}
		s.step(time.Now())
	}
}

func (s *sender) step(now time.Time) {
	s.inbox.Lock()
	in, claimed := s.inbox.news, len(s.inbox.claims) > 0
	s.inbox.news = news{}
	s.inbox.Unlock()
	s.round++
	for _, a := range in.acks {
		p := s.peers[a.from]
		if p == nil || p.serial != a.serial {
			continue
		}
		s.need(p, a.omit)
		p.asked = p.asked || a.seq == 0
		if a.seq != 0 && p.inFlight == a.seq {
			p.inFlight = 0
			if p.complete {
				p.knows, p.overdue = a.seq, false
			}
		}
	}
	for _, w := range in.waiters {
		w.round = s.round
		s.waiters = append(s.waiters, w)
	}
	if s.peers != nil || claimed || s.local.Clients() > 0 { // a node that has never had a subscriber sends nothing
		s.refreshPeers(now)
	}
	for id, p := range s.peers {
		s.send(id, p, in.changed, now)
	}
	s.waiters = slices.DeleteFunc(s.waiters, func(w waiter) bool {
		for _, p := range s.peers {
			if p.knows < w.round && !p.overdue {
				p.overdue = now.Sub(w.since) >= waitLimit
				if !p.overdue {
					return false
				}
			}
		}
		w.ready()
		return true
	})
}

func (s *sender) refreshPeers(now time.Time) {
	peers := map[bus.NodeID]*peer{}
	for _, id := range s.links.Peers() {
		p, serial := s.peers[id], s.links.Standing(id)
		if p == nil || p.serial != serial || p.inFlight != 0 && now.Sub(p.sentAt) > restartAfter {
			p = &peer{serial: serial, overdue: p != nil && p.overdue}
		}
		peers[id] = p
	}
	s.peers = peers
	s.active.Store(len(peers) > 0)
}

func (s *sender) send(id bus.NodeID, p *peer, changed []subscription, now time.Time) {
	if p.serial == 0 {
		if now.Sub(p.sentAt) >= tick {
			p.sentAt = now
			s.links.SendControl(0, id, &bus.Census{}) // the reply starts another round
		}
		return
	}
	m := bus.Census{Seq: s.round, Reset: p.unsent == nil}
	if m.Reset {
		p.unsent, p.filling, changed = map[subscription]struct{}{}, allTopics, s.subscriptions()
	}
	for _, sub := range changed {
		if !sub.in(p.omit) {
			p.unsent[sub] = struct{}{}
		}
	}
	if p.inFlight != 0 {
		return
	} else if len(p.unsent) == 0 && !m.Reset && !p.asked && p.drop|p.filling == 0 {
		p.knows = s.round
		return
	}
	size := 0
	for sub := range p.unsent {
		delete(p.unsent, sub)
		if sub.in(p.omit) {
			continue
		} else if sub.kind != channel.Pattern {
			m.Counts = append(m.Counts, bus.SubscriberCount{Channel: hashOf(sub.kind, []byte(sub.name)), Count: s.countOf(sub), Topic: sub.topic()})
		} else if len(sub.name) <= updateBytes {
			m.Counts, size = append(m.Counts, bus.SubscriberCount{Pattern: []byte(sub.name), Count: s.countOf(sub)}), size+len(sub.name)
		}
		size += countBytes
		if size >= updateBytes {
			break
		}
	}
	p.inFlight, p.sentAt, p.complete = s.round, now, len(p.unsent) == 0
	if p.complete {
		p.unsent, p.filling = map[subscription]struct{}{}, 0 // a map never shrinks
	}
	m.Omit, m.Drop, p.drop, p.asked = p.omit|p.filling, p.drop, 0, false
	s.links.SendControl(p.serial, id, &m)
}
