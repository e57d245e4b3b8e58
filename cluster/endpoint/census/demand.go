package census

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/store/slot"
)

// This file decides which counts a node needs, and fetches them.

// topics is a set. Topic 0 has all channels and patterns, and each of the others has the shard channels of a range of slots.
type topics = uint64

const (
	slotsPerTopic        = 512
	topicCount           = 1 + slot.Count/slotsPerTopic
	allTopics     topics = 1<<topicCount - 1

	// demandLasts is how long a topic stays needed after its last use, at least.
	demandLasts = 5 * time.Minute
)

func topicOfSlot(s slot.Slot) uint8 { return uint8(1 + s/slotsPerTopic) }

func topicOf(k channel.Kind, name []byte) uint8 {
	if k == channel.Shard {
		return topicOfSlot(slot.Of(name))
	}
	return 0
}

func (s subscription) topic() uint8 { return topicOf(s.kind, []byte(s.name)) }

func (s subscription) in(set topics) bool { return set != 0 && set&(1<<s.topic()) != 0 }

func (c *Census) use(set topics) {
	if c.used.Load()&set != set {
		c.used.Or(set)
	}
}

// unneeded returns the topics that this node does without.
func (c *Census) unneeded() topics {
	return allTopics &^ (c.used.Load() | c.usedBefore.Load())
}

// Prepare fetches the counts of all channels, and of the shard channels in the slots that serves accepts. Remote is then exact for
// them for five minutes. Prepare blocks, so it must not run on an event loop.
func (c *Census) Prepare(serves func(slot.Slot) bool) {
	set := topics(1)
	for s := range slot.Slot(slot.Count) {
		if serves(s) {
			set |= 1 << topicOfSlot(s)
		}
	}
	c.fetch(set)
}

// fetch returns when the tables have the topics. It waits for a silent node only once, for waitLimit.
func (c *Census) fetch(set topics) {
	for c.use(set); ; {
		requests, wait := map[bus.NodeID]uint64{}, time.Duration(0)
		c.remote.Lock()
		for id, t := range c.remote.tables {
			if t.omitted&set == 0 {
				continue
			}
			if t.asked.IsZero() || t.askedFor&set != set && time.Since(t.asked) < waitLimit {
				requests[id], t.asked, t.askedFor = t.serial, time.Now(), t.askedFor|set
			}
			wait = max(wait, waitLimit-time.Since(t.asked))
		}
		filled := c.remote.filled
		c.remote.Unlock()
		c.request(requests)
		if wait <= 0 {
			return
		}
		select {
		case <-filled:
		case <-time.After(wait):
		}
	}
}

// request sends the needed topics over connections.
func (c *Census) request(serials map[bus.NodeID]uint64) {
	for id, serial := range serials {
		c.links.SendControl(serial, id, &bus.Census{Reply: true, Omit: c.unneeded()})
	}
}

// reviewTables drops the tables of closed connections, and asks for the needed topics that the others lack.
func (c *Census) reviewTables() (remaining int) {
	requests, needed := map[bus.NodeID]uint64{}, ^c.unneeded()
	defer c.request(requests)
	c.remote.Lock()
	defer c.remote.Unlock()
	for id, t := range c.remote.tables {
		if t.serial != c.links.Standing(id) {
			delete(c.remote.tables, id)
		} else if t.omitted&needed != 0 {
			requests[id] = t.serial
		}
	}
	return len(c.remote.tables)
}
