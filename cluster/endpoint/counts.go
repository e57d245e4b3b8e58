package endpoint

import (
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// A node gets the subscriber counts of the others only while it needs them, and a script cannot wait for them once it runs. So the
// entry node has the counts fetched before it starts a request that may publish. Only that request's client waits.

const (
	// countsLast is how long a loop relies on a fetch. A node keeps the counts for five minutes.
	countsLast = 4 * time.Minute
	// renewCountsAfter is when a loop repeats a fetch in the background. After a new view, it does so after renewCountsGap.
	renewCountsAfter, renewCountsGap = time.Minute, time.Second
	// countsTimeout bounds the wait for a node that does not answer.
	countsTimeout = 750 * time.Millisecond
)

// counting says which nodes may count the subscribers for a command.
type counting uint8

const (
	countsNowhere counting = iota
	countsOnEntry
	countsAnywhere
)

func countingOf(cmd *command.Command) counting {
	switch {
	case cmd.Channels == command.PublishesTo && !cmd.HasKeys():
		return countsOnEntry
	case cmd.Channels == command.PublishesTo || cmd.Flags&command.RunsScript != 0:
		return countsAnywhere
	}
	return countsNowhere
}

// countsFetch is a loop's last request for the counts. Owned by the loop.
type countsFetch struct {
	began      time.Time
	validUntil time.Time
	view       *topology.View
	unanswered int
	waiting    []*conn // at most one entry for each client
}

// awaitCounts reports whether the nodes that may run the current request have the counts. If not, the request is passed again later.
func (c *conn) awaitCounts(where counting, inMulti bool) bool {
	if inMulti {
		where = countsAnywhere
	}
	l, now := c.loop, time.Now()
	f := &l.counts[where]
	stale := where == countsAnywhere && f.view != nil && f.view != l.view && hasNewPublishers(f.view, l.view)
	if stale {
		f.validUntil = time.Time{}
	}
	if age := now.Sub(f.began); f.unanswered == 0 && (stale || age >= renewCountsAfter || f.view != l.view && age >= renewCountsGap) {
		l.fetchCounts(where, now)
	}
	if now.Before(f.validUntil) || f.unanswered == 0 {
		return true
	}
	if c.awaitQueue() {
		f.waiting = append(f.waiting, c)
		c.postpone(-1, true)
		c.setOwed(true)
	}
	return false
}

// hasNewPublishers reports whether a node has gained slots or come online, and so may lack counts.
func hasNewPublishers(old, now *topology.View) bool {
	return old.SlotVer != now.SlotVer || slices.ContainsFunc(now.Nodes, func(n topology.Node) bool {
		i, known := old.Find(n.ID)
		return n.SlotCount > 0 && n.Health == topology.Online && (!known || old.Nodes[i].SlotCount == 0 || old.Nodes[i].Health != topology.Online)
	})
}

// fetchCounts ignores errors, because a node that does not answer cannot run the request either.
func (l *loop) fetchCounts(where counting, now time.Time) {
	f := &l.counts[where]
	f.began, f.view = now, l.view
	answered := func() {
		f.unanswered--
		if f.unanswered > 0 {
			return
		}
		waiting := f.waiting
		f.validUntil, f.waiting = now.Add(countsLast), nil
		for _, c := range waiting {
			c.retryRequest()
		}
	}
	for i := range l.view.Nodes {
		if n := &l.view.Nodes[i]; n.Myself || where == countsAnywhere && !n.Handshake && n.Health == topology.Online {
			f.unanswered++
			done := func() { l.events.Post(answered) }
			if n.Myself {
				l.e.deps.FetchCounts(done)
				continue
			}
			argv := [][]byte{[]byte("CLUSTER"), []byte("FORWARD"), []byte(strconv.Itoa(forwarding.LinkVersion)), []byte(n.ID.String()), []byte("COUNT")}
			l.e.Begin(n.ID, argv, countsTimeout, func(Reply, error) { done() })
		}
	}
}
