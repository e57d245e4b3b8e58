// Package census gives each node the subscriber counts of the others, so that PUBLISH on the endpoint can count all subscribers
// without waiting for another node. It has no part in delivering messages.
//
// A node sends all its counts over each new bus connection, and then those that change. A subscription is confirmed after the peers
// have acknowledged its count. The end of a subscription reaches them one network delay later.
package census

import (
	"hash/fnv"
	"maps"
	"sync"
	"sync/atomic"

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

	inbox struct {
		sync.Mutex
		news
		claims map[subscription]claim
	}
	remote struct {
		sync.RWMutex
		tables map[bus.NodeID]*table
	}
}

// table is the counts that came over one connection.
type table struct {
	serial   uint64
	channels map[uint64]uint32
	patterns channel.PatternCounts
}

// New returns a Census that observes local, which must not be in use yet.
func New(links Links, local *channel.Registry) *Census {
	c := &Census{links: links, local: local, wake: make(chan struct{}, 1)}
	c.inbox.claims, c.remote.tables = map[subscription]claim{}, map[bus.NodeID]*table{}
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

// Remote returns the number of subscribers on other nodes that get a message.
func (c *Census) Remote(name []byte, sharded bool) (n int) {
	hash := hashOf(kindOf(sharded), name)
	c.remote.RLock()
	defer c.remote.RUnlock()
	for _, t := range c.remote.tables {
		if n += int(t.channels[hash]); !sharded {
			n += t.patterns.Receivers(name)
		}
	}
	return n
}

// Subscribers is Remote including this node.
func (c *Census) Subscribers(name []byte, sharded bool) int {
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
		c.post(func(n *news) { n.acks = append(n.acks, ack{from, m.Seq}) })
	} else if m.Seq == 0 || c.update(from, serial, m) {
		c.links.SendControl(serial, from, &bus.Census{Seq: m.Seq, Reply: true})
	}
}

// update reports false if the counts that m changes are gone. Without an acknowledgement, the sender starts again.
func (c *Census) update(from bus.NodeID, serial uint64, m *bus.Census) bool {
	c.remote.Lock()
	defer c.remote.Unlock()
	t := c.remote.tables[from]
	if m.Reset && (t == nil || t.serial <= serial) {
		t = &table{serial: serial, channels: map[uint64]uint32{}}
		c.remote.tables[from] = t
	} else if t == nil || t.serial != serial {
		return false
	}
	for _, e := range m.Counts {
		switch {
		case e.Channel == 0:
			t.patterns.Set(string(e.Pattern), int(e.Count))
		case e.Count == 0:
			delete(t.channels, e.Channel)
		default:
			t.channels[e.Channel] = e.Count
		}
	}
	return true
}

func (c *Census) dropDisconnected() (remaining int) {
	c.remote.Lock()
	defer c.remote.Unlock()
	maps.DeleteFunc(c.remote.tables, func(id bus.NodeID, t *table) bool { return t.serial != c.links.Standing(id) })
	return len(c.remote.tables)
}

// Len returns the number of counts that this node stores for others.
func (c *Census) Len() (n int64) {
	c.remote.RLock()
	defer c.remote.RUnlock()
	for _, t := range c.remote.tables {
		n += int64(len(t.channels) + t.patterns.Len())
	}
	return n
}
