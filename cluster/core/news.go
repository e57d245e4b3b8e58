package core

import (
	"math/bits"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// newsQueue holds the changes that this node has yet to gossip. Entries name what changed; a ping
// carries the current value.
type newsQueue struct {
	*env
	members *membership  // read only
	chosen  *chosenState // read only

	items   []news // oldest first; at most maxNews
	pushNow bool   // push to all neighbors at the end of this step
	pushAt  Mono   // when a delayed push is due; 0 if none is
}

// news names one change. Exactly one of the IDs is set.
type news struct {
	row  bus.NodeID
	rec  bus.ShardID
	fail bus.NodeID
	ban  bus.NodeID
	left int // how many more pings carry it
	// unpushed is true for news that this node originated and has not pushed yet.
	unpushed bool
}

func (n news) same(o news) bool {
	return n.row == o.row && n.rec == o.rec && n.fail == o.fail && n.ban == o.ban
}

const (
	maxNews     = 512
	newsPerPing = 6
	newsPerPush = 128
	// relayDelay batches relayed rows. Without it, every node would relay each row of a mass join separately.
	relayDelay = 10 * Millisecond
	// largeMeshRelays is how many pings relay second-hand news in a large mesh. The origin has sent it to
	// every node already, and table comparison repairs what was lost.
	largeMeshRelays = 2
)

// add queues news. The origin pushes it to its neighbors at once, and in a partial mesh so does every node that
// receives it. In a full mesh that would take N² messages, so there the regular pings relay it.
func (q *newsQueue) add(n news, origin bool) {
	n.left = 4 + 4*bits.Len(uint(len(q.members.nodes)))/3
	n.unpushed = n.unpushed || origin
	if q.members.largeMesh() && !n.unpushed {
		n.left = largeMeshRelays
	}
	if i := slices.IndexFunc(q.items, n.same); i >= 0 {
		n.unpushed = n.unpushed || q.items[i].unpushed
		q.items = slices.Delete(q.items, i, i+1)
	}
	if len(q.items) >= maxNews {
		q.items = q.items[1:] // table comparison repairs the loss
	}
	q.items = append(q.items, n)
	switch partial := !q.members.fullMesh(); {
	case origin, partial && n.row.IsZero():
		q.pushNow = true
	case partial && q.pushAt == 0:
		q.pushAt = q.now + relayDelay
	}
}

// addBatched queues news that this node originated. In a large mesh the news of one tick shares a push.
func (q *newsQueue) addBatched(n news) {
	n.unpushed = true
	q.add(n, !q.members.largeMesh())
	if q.members.largeMesh() && q.pushAt == 0 {
		q.pushAt = q.now + q.tickEvery()
	}
}

// takePush reports whether a push is due, and clears the request.
func (q *newsQueue) takePush() bool {
	due := q.pushNow || q.pushAt != 0 && q.now >= q.pushAt
	if due {
		q.pushNow, q.pushAt = false, 0
	}
	return due
}

// fill puts up to n of the newest entries into a ping.
func (q *newsQueue) fill(b *bus.Ping, n int) {
	from := max(0, len(q.items)-n)
	kept := q.items[:from]
	for _, x := range q.items[from:] {
		q.write(b, x)
		x.left--
		if x.left > 0 {
			kept = append(kept, x)
		}
	}
	q.items = kept
}

// fillPush fills a ping that goes to all neighbors at once. In a large mesh it holds only this node's own news.
func (q *newsQueue) fillPush(b *bus.Ping) {
	large := q.members.largeMesh()
	if !large {
		q.fill(b, newsPerPush)
	}
	for i := range q.items {
		if large && q.items[i].unpushed {
			q.write(b, q.items[i])
		}
		q.items[i].unpushed = false
	}
}

func (q *newsQueue) write(b *bus.Ping, x news) {
	switch {
	case !x.row.IsZero():
		if p := q.members.find(x.row); p != nil && p.row.Ver != 0 {
			b.Rows = append(b.Rows, p.row)
		}
	case !x.rec.IsZero():
		if r := q.chosen.rec(x.rec); !r.IsZero() {
			b.Recs = append(b.Recs, *r)
		}
	case !x.fail.IsZero():
		if p := q.members.find(x.fail); p != nil && p.failed() {
			b.Fails = append(b.Fails, bus.FailNote{ID: x.fail, Ver: p.row.Ver, By: q.self, Count: uint16(len(p.reports))})
		}
	case !x.ban.IsZero():
		if ban, running := q.members.banOf(x.ban); running {
			b.Bans = append(b.Bans, ban)
		}
	}
}
