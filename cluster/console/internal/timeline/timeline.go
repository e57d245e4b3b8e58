// Package timeline keeps a node's recent cluster history and explains each failover in it.
//
// Entries come from the differences between successive views, which every node has. Protocol events
// add detail on the nodes that took part in an election.
package timeline

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

const (
	// maxEntries bounds failovers and other entries separately, so that a flapping node cannot evict a failover.
	maxEntries = 100
	// mergeMillis is the longest pause between slot moves that share an entry.
	mergeMillis = 30_000
)

// Entry is one change. Times are Unix milliseconds on this node's clock.
type Entry struct {
	At     int64  `json:"at"`
	Kind   string `json:"kind"`
	Level  string `json:"level"` // ok, info, warn or bad
	Title  string `json:"title"`
	Detail string `json:"detail,omitempty"`
	Steps  []Step `json:"steps,omitempty"` // of a failover
	slots  int    // moved so far
}

// Log is the history. The zero value is ready, and it is safe for concurrent use.
type Log struct {
	mu                sync.Mutex // guards the fields below
	last              *topology.View
	shards            map[bus.ShardID]*shard
	failovers, others []Entry // oldest first
}

// Entries returns the history, newest first.
func (l *Log) Entries() []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Concat(l.others, l.failovers)
	slices.SortStableFunc(all, func(a, b Entry) int { return int(a.At - b.At) })
	slices.Reverse(all)
	return all
}

// alarms are the titles of the events that get an entry of their own.
var alarms = map[core.EventKind]string{
	core.EvTwin:    "Another process uses this node's id",
	core.EvEra:     "Voters were replaced without a quorum",
	core.EvMixed:   "Nodes disagree on strict mode",
	core.EvForfeit: "The data files are damaged or outdated",

	core.EvSharedTimeout: "The shared state has not followed a voter change",
	core.EvRestore:       "Data files were replaced",
}

// Observe records a view and the events that led to it.
func (l *Log) Observe(now time.Time, v *topology.View, events []core.Event, nodeTimeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := now.UnixMilli()
	for _, e := range events {
		if title := alarms[e.Kind]; title != "" {
			l.add(at, e.Kind.String(), "bad", title, e.Text)
		}
		l.noteStep(at, v, e)
	}
	if v == l.last {
		return
	}
	if l.last != nil {
		l.compareNodes(at, l.last, v)
		l.compareSlots(at, l.last, v)
		if v.State == topology.StateOK && l.last.State != v.State {
			l.add(at, "state", "ok", "Cluster state is ok", "")
		} else if l.last.State != v.State {
			l.add(at, "state", "bad", "Cluster state is fail", v.Reason)
		}
	}
	l.trackPrimaries(at, v, nodeTimeout)
	l.last = v
}

func (l *Log) add(at int64, kind, level, title, detail string) {
	l.others = appendBounded(l.others, Entry{At: at, Kind: kind, Level: level, Title: title, Detail: detail}, maxEntries)
}

func appendBounded[T any](list []T, item T, limit int) []T {
	return append(list[max(0, len(list)+1-limit):], item)
}

func (l *Log) compareNodes(at int64, old, v *topology.View) {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Handshake {
			continue
		}
		was := member(old, n.ID)
		if was == nil {
			l.add(at, "joined", "info", name(v, n.ID)+" joined", "")
			continue
		}
		switch n.Health {
		case was.Health:
		case topology.Suspect:
			l.add(at, "suspect", "warn", name(v, n.ID)+" is not responding", "")
		case topology.Failed:
			l.add(at, "failed", "bad", name(v, n.ID)+" was marked as failed", "")
		case topology.Online:
			l.add(at, "back", "ok", name(v, n.ID)+" is reachable again", "")
		}
		if n.Role == topology.RoleReplica && n.Primary != was.Primary && !n.Primary.IsZero() && n.Health == topology.Online {
			l.add(at, "replica", "info", name(v, n.ID)+" replicates "+name(v, n.Primary), "")
		}
	}
	for i := range old.Nodes {
		if n := &old.Nodes[i]; !n.Handshake && member(v, n.ID) == nil {
			l.add(at, "removed", "info", name(old, n.ID)+" was removed", "")
		}
	}
}

func (l *Log) compareSlots(at int64, old, v *topology.View) {
	if old.Owner == v.Owner {
		return
	}
	moved := map[[2]uint16]int{}
	for s, to := range v.Owner {
		if from := old.Owner[s]; from != topology.NoOwner && to != topology.NoOwner &&
			old.Nodes[from].Shard != v.Nodes[to].Shard && old.Nodes[from].ID != v.Nodes[to].ID {
			moved[[2]uint16{from, to}]++
		}
	}
	for pair, count := range moved {
		route := "From " + name(old, old.Nodes[pair[0]].ID) + " to " + name(v, v.Nodes[pair[1]].ID)
		if i := slices.IndexFunc(l.others, func(e Entry) bool { return e.Detail == route && at-e.At < mergeMillis }); i >= 0 {
			count += l.others[i].slots
			l.others = slices.Delete(l.others, i, i+1)
		}
		title := fmt.Sprintf("%d slots moved", count)
		if count == 1 {
			title = "1 slot moved"
		}
		l.others = appendBounded(l.others, Entry{At: at, Kind: "slots", Level: "info", Title: title, Detail: route, slots: count}, maxEntries)
	}
}

// member returns nil for a node that has not joined.
func member(v *topology.View, id bus.NodeID) *topology.Node {
	if i, ok := v.Find(id); ok && !v.Nodes[i].Handshake {
		return &v.Nodes[i]
	}
	return nil
}

func name(v *topology.View, id bus.NodeID) string {
	if n := member(v, id); n != nil && n.IP != "" {
		return net.JoinHostPort(n.IP, strconv.Itoa(int(n.ClientPort(false))))
	}
	return id.Short()
}
