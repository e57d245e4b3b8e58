// Package census gives each node the subscriber counts of the others, so that PUBLISH on the endpoint can count all subscribers
// without waiting for another node. It has no part in delivering messages.
//
// A node sends all its counts over each new bus connection, and then the changes in the topics that the peer needs. A peer needs a
// topic while endpoint clients may publish to it there, so subscriptions cause no traffic otherwise. An endpoint client's SUBSCRIBE or
// PSUBSCRIBE is confirmed after those peers have acknowledged its count. Other changes reach them one network delay later.
package census

import (
	"hash/fnv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/channel"
)

// Links are the pub/sub connections. No method blocks.
type Links interface {
	// Peers lists the nodes that need this node's counts.
	Peers() []bus.NodeID
	// Standing returns the serial number of the connection with a node, or 0.
	Standing(bus.NodeID) uint64
	// SendControl sends over one connection, or with serial 0 opens one. It may drop the message.
	SendControl(serial uint64, to bus.NodeID, m bus.Body)
}

// Census is safe for concurrent use.
type Census struct {
	// Immutable.
	links Links
	local *channel.Registry
	wake  chan struct{} // capacity 1

	active atomic.Bool // Run has peers; without any, changes are not recorded

	used, usedBefore atomic.Uint64 // the needed topics of this and of the previous period of demandLasts

	inbox struct {
		sync.Mutex
		news
		claims map[subscription]claim
	}
	remote struct {
		sync.RWMutex
		tables map[bus.NodeID]*table
		filled chan struct{} // closed and replaced when a table gains topics
	}
}

// table is the counts that came over one connection.
type table struct {
	serial   uint64
	channels [topicCount]map[uint64]uint32
	patterns channel.PatternCounts

	omitted  topics    // their counts are incomplete
	askedFor topics    // by fetch, and not complete yet
	asked    time.Time // zero if askedFor is empty
}

// New returns a Census that observes local, which must not be in use yet.
func New(links Links, local *channel.Registry) *Census {
	c := &Census{links: links, local: local, wake: make(chan struct{}, 1)}
	c.inbox.claims, c.remote.tables = map[subscription]claim{}, map[bus.NodeID]*table{}
	c.remote.filled = make(chan struct{})
	local.OnChange(c.changed)
	return c
}

// hashOf is part of the protocol. It never returns 0.
func hashOf(k channel.Kind, name []byte) uint64 {
	h := fnv.New64a()
	h.Write([]byte{byte(k)})
	h.Write(name)
	return max(h.Sum64(), 1)
}

// Remote returns the number of subscribers on other nodes that get a message. It does not wait, so without Prepare it can miss some.
func (c *Census) Remote(name []byte, sharded bool) (n int) {
	hash, topic := hashOf(kindOf(sharded), name), topicOf(kindOf(sharded), name)
	c.use(1 << topic)
	c.remote.RLock()
	defer c.remote.RUnlock()
	for _, t := range c.remote.tables {
		n += int(t.channels[0][hash])
		if sharded {
			n += int(t.channels[topic][hash])
		} else {
			n += t.patterns.Receivers(name)
		}
	}
	return n
}

// Subscribers is Remote including this node. It fetches missing counts first, so it must not run on an event loop.
func (c *Census) Subscribers(name []byte, sharded bool) int {
	c.fetch(1 << topicOf(kindOf(sharded), name))
	return c.Remote(name, sharded) + c.local.Receivers(kindOf(sharded), name)
}

func kindOf(sharded bool) channel.Kind {
	if sharded {
		return channel.Shard
	}
	return channel.Channel
}

// Receive handles a message that came over the connection with a serial number.
func (c *Census) Receive(from bus.NodeID, serial uint64, m *bus.Census) {
	if m.Reply {
		c.post(func(n *news) { n.acks = append(n.acks, ack{from, serial, m.Seq, m.Omit}) })
	} else if unneeded := c.unneeded(); m.Seq == 0 || c.update(from, serial, m, unneeded) {
		c.links.SendControl(serial, from, &bus.Census{Seq: m.Seq, Reply: true, Omit: unneeded})
	}
}

// update reports false if the counts that m changes are gone. Without an acknowledgement, the sender starts again.
// The acknowledgement stops the changes in the unneeded topics.
func (c *Census) update(from bus.NodeID, serial uint64, m *bus.Census, unneeded topics) bool {
	c.remote.Lock()
	defer c.remote.Unlock()
	t := c.remote.tables[from]
	if m.Reset && (t == nil || t.serial <= serial) {
		t = &table{serial: serial, omitted: allTopics}
		c.remote.tables[from] = t
	} else if t == nil || t.serial != serial {
		return false
	}
	for topic := range t.channels {
		if m.Drop&(1<<topic) != 0 {
			t.channels[topic] = nil
		}
	}
	if m.Drop&1 != 0 {
		t.patterns = channel.PatternCounts{}
	}
	for _, e := range m.Counts {
		switch {
		case e.Topic >= topicCount:
		case e.Channel == 0:
			t.patterns.Set(string(e.Pattern), int(e.Count))
		case e.Count == 0:
			delete(t.channels[e.Topic], e.Channel)
		case t.channels[e.Topic] == nil:
			t.channels[e.Topic] = map[uint64]uint32{e.Channel: e.Count}
		default:
			t.channels[e.Topic][e.Channel] = e.Count
		}
	}
	omitted := m.Omit | unneeded
	if t.omitted&^omitted != 0 {
		close(c.remote.filled)
		c.remote.filled = make(chan struct{})
	}
	t.omitted, t.askedFor = omitted, t.askedFor&omitted&^unneeded
	if t.askedFor == 0 {
		t.asked = time.Time{}
	}
	return true
}

// Len returns the number of counts that this node stores for others.
func (c *Census) Len() (n int64) {
	c.remote.RLock()
	defer c.remote.RUnlock()
	for _, t := range c.remote.tables {
		n += int64(t.patterns.Len())
		for _, counts := range t.channels {
			n += int64(len(counts))
		}
	}
	return n
}
