package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// This file finds the clients that wait for a crash or a partition. departed.go acts on that.

// surveyEvery is how long a loop reuses a liveness.Survey.
const surveyEvery = 20 * time.Millisecond

// beginWait starts the wait for the client's next request.
func (c *conn) beginWait(kind liveness.Kind) {
	l := c.loop
	c.wait.Begin(l.now(), kind)
	c.publishWait()
	if !c.listed {
		c.listed, l.waiting = true, append(l.waiting, c)
		l.needTick()
	}
}

// noteFailure records why an attempt has no reply. to is the node that it was sent to, or nil.
func (c *conn) noteFailure(to *topology.Node, reason resp.Error) {
	if c.closed || reason == "" || reason == forwarding.LinkSkipped {
		return
	}
	obstacle := liveness.Refused
	switch reason.Code() {
	case "MOVED", "ASK", "TRYAGAIN", "CROSSSLOT":
		obstacle = liveness.Delayed
	}
	if reason == forwarding.LinkHeld {
		obstacle = liveness.Held
	}
	c.wait.Failed(c.loop.now(), obstacle)
	c.judgeWait(to)
}

// judgeWait returns the outage that the client now waits for, and records it. also is a further node that it needs, or nil.
func (c *conn) judgeWait(also *topology.Node) liveness.Outage {
	l := c.loop
	l.refresh()
	owners := c.awaitedOwners()
	if also != nil {
		owners = append(owners, also)
	}
	outage := c.wait.Judge(l.now(), l.currentSurvey(), owners)
	c.publishWait()
	return outage
}

// NoteStalled records that the unit waits for a long hold or for replicas. That is an outage if a node is lost.
func (c *Client) NoteStalled() {
	c.note(func(w *liveness.Waiter) { w.Stalled(c.loop.currentSurvey()) })
}

// awaitedOwners returns the primaries that the client's oldest unanswered request needs.
func (c *conn) awaitedOwners() (owners []*topology.Node) {
	add := func(slots ...slot.Slot) {
		for _, s := range slots {
			if p := c.loop.owner(s); p != nil && !slices.Contains(owners, p.node) {
				owners = append(owners, p.node)
			}
		}
	}
	switch {
	case c.task != nil && len(c.task.unit.Slots) == 0:
		// A command without keys may need every shard. If it can skip a lost shard, it has ended before the limit.
		for _, p := range c.loop.byIndex {
			if p.node.SlotCount > 0 && c.wait.Age(c.loop.now()) >= liveness.DelayLimit {
				owners = append(owners, p.node)
			}
		}
	case c.task != nil:
		add(c.task.unit.Slots...)
	case c.scatter != nil:
		for _, p := range c.scatter.parts {
			add(p.slots[0])
		}
	case c.queue.len() > 0:
		add(c.queue.at(0).slot)
		add(c.queue.at(0).slots...)
	}
	return owners
}

func (l *loop) currentSurvey() *liveness.Survey {
	if l.events.Mono < l.surveyAt {
		return &l.survey
	}
	members := make([]liveness.Member, len(l.byIndex))
	for i, p := range l.byIndex {
		silence, disconnected := l.e.deps.Silence(p.node.ID)
		members[i] = liveness.Member{
			Node: p.node, Silence: silence, Disconnected: disconnected,
			Stopped: p.stoppedAt != 0, SinceStop: time.Duration(l.events.Mono - p.stoppedAt),
		}
	}
	l.survey, l.surveyAt = l.rules().Survey(l.view.State, members), l.events.Mono+int64(surveyEvery)
	return &l.survey
}

// reviewWaits judges the requests that have had neither a reply nor a refusal for some time.
func (l *loop) reviewWaits() {
	l.waiting = slices.DeleteFunc(l.waiting, func(c *conn) bool {
		c.listed = c.queue.len() > 0 || c.task != nil
		return !c.listed
	})
	overdue, departed := false, map[*conn]bool{}
	for _, c := range l.waiting {
		age := c.wait.Age(l.now())
		if !c.owed || c.stalled || age < tickEvery {
			continue
		}
		overdue = overdue || age >= liveness.DelayLimit
		outage := c.judgeWait(nil)
		if c.wait.Review(outage, c.inputEnded()) {
			departed[c] = true
		}
	}
	if len(departed) > 0 {
		l.recall(departed)
	}
	if overdue && l.events.Mono >= l.pingAt {
		l.pingAt = l.events.Mono + int64(time.Second)
		for _, p := range l.byIndex {
			l.e.deps.Ping(p.node.ID)
		}
	}
}
