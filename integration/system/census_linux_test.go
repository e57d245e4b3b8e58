//go:build integration

package system

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// maxAnonymous bounds the peak memory of a node, which holds less than 1 MB of data.
const maxAnonymous = 96 << 20

type keySet map[string]bool

func keysOf(reply resp.Value) keySet {
	keys := keySet{}
	for _, key := range reply.Texts() {
		keys[key] = true
	}
	return keys
}

func (s keySet) count(q *request) (found int) {
	for _, key := range q.keys {
		if s[key] {
			found++
		}
	}
	return found
}

// holding is what one node held at a census.
type holding struct {
	// The node was asked at the start of the interval, and the event had taken effect at its end.
	interval
	running bool
	memory  keySet        // nil if the node was down, was loading or did not answer
	files   func() keySet // nil unless the node was down after the event

	replica bool // false if the role is unknown
	linked  bool // a replica whose link is up
	serving bool // a primary that accepts requests
	member  bool // it regards itself as a member of the in-sync set, or runs and did not answer
	inSync  int
	feeds   int // connected replicas

	crashed  bool // the event erased the memory, and the node could neither save it nor hand over
	left     bool // a replica that has stopped cleanly, and so has left the in-sync set
	paused   bool
	isolated bool // on the far side of a partition

	// The shard must wait for the node rather than lose a write that the node holds and that was acknowledged before this time.
	awaited time.Time
}

// mayHaveHeld reports whether the key can have been in the node's memory when the event took effect.
func (h *holding) mayHaveHeld(q *request, key string) bool {
	return h.running && q.sent.Before(h.to) && (h.memory == nil || h.memory[key] || q.done.After(h.from))
}

// showed reports whether the node listed a key of the write. A node that listed nothing may have had any earlier write.
func (h *holding) showed(q *request) bool {
	return h.memory.count(q) > 0 || h.memory == nil && q.sent.Before(h.to)
}

// kept reports whether the node certainly had the key after the event.
func (h *holding) kept(key string) bool {
	if h.files != nil {
		return h.files()[key]
	}
	return h.memory[key]
}

// census is the state of all copies at an event that can cost data.
type census struct {
	at time.Time // when the event had taken effect
	of map[*node]*holding
}

// complete reports whether a shard had a primary and all its replicas were in sync.
func (c *census) complete(group []*node) bool {
	linked := filter(group, func(n *node) bool { return c.of[n].linked })
	rest := except(group, linked...)
	return len(rest) == 1 && c.of[rest[0]].serving && c.of[rest[0]].inSync == len(group)
}

// mayBeMember reports whether a replica can be in the in-sync set. One that has restarted does not know that its primary still counts it.
func (c *census) mayBeMember(replica, primary *node, group []*node) bool {
	known, size := filter(group, func(n *node) bool { return c.of[n].member }), c.of[primary].inSync
	return c.of[replica].member || size == 0 || size > len(known)
}

func (w *world) takeCensus() *census {
	w.requireProcesses()
	c := &census{of: map[*node]*holding{}}
	var asking sync.WaitGroup
	for _, n := range w.nodes {
		h := new(n.last)
		if n.responsive() {
			h = &holding{interval: interval{time.Now(), never}, running: true}
			asking.Go(func() { h.read(n) })
			if peak := rss.Peak(n.Node); peak > maxAnonymous {
				w.fail(fmt.Sprintf("the anonymous memory of %s reached %d MB", n, peak>>20))
			}
		}
		h.isolated = w.has(n, partitioned)
		c.of[n] = h
	}
	asking.Wait()
	return c
}

func (h *holding) read(n *node) {
	replies := n.ask([]string{"INFO", "replication"}, []string{"CLUSTER", "INFO"}, []string{"KEYS", writtenKeys})
	info := proc.Text(replies[0]) + proc.Text(replies[1])
	h.replica, h.linked = proc.Field(info, "role") == "slave", proc.Field(info, "master_link_status") == "up"
	h.inSync, _ = strconv.Atoi(proc.Field(info, "in_sync"))
	h.feeds, _ = strconv.Atoi(proc.Field(info, "connected_slaves"))
	h.member = proc.Field(info, "in_sync_member") != "0"
	if replies[2].Err() == nil {
		h.memory = keysOf(replies[2])
		h.serving = !h.replica && proc.Field(info, "cluster_state") == "ok" && proc.Field(info, "cluster_not_serving_reason") == ""
	}
}

// record adds a census to the round, once its event has taken effect.
func (w *world) record(c *census) {
	c.at = time.Now()
	for _, group := range w.groups {
		// The last primary is awaited, and so is one that stopped cleanly, until a replica can have replaced a failed primary.
		failover := false
		for _, n := range group {
			for _, other := range except(group, n) {
				failover = failover || canReplace(c.of[other], c.of[n])
			}
		}
		for _, n := range group {
			h := c.of[n]
			if failover {
				n.awaited = time.Time{}
			} else if h.serving && !n.Running() && w.disk != noFiles {
				n.awaited = h.from // later writes may belong to its successor's term
			}
			h.awaited = n.awaited
			if w.strict && c.complete(group) && (!h.left || w.disk != noFiles) { // with files, the primary has saved what it holds
				h.awaited = c.at
			}
		}
	}
	for n, h := range c.of {
		if h.to.Equal(never) {
			h.to = c.at
		}
		n.last = holding{interval: h.interval, running: true, memory: h.memory, replica: h.replica, member: h.member, inSync: h.inSync, paused: h.paused}
		if !n.Running() {
			n.last = holding{files: h.files}
		}
	}
	w.censuses = append(w.censuses, c)
}

// canReplace reports whether a running node can be elected without hearing from the primary.
func canReplace(successor, primary *holding) bool {
	failed := primary.crashed || primary.paused || primary.isolated != successor.isolated
	return primary.running && !primary.replica && failed && successor.files == nil
}

// copyFiles copies the files of a stopped node. The result reads them when a judgement first needs them.
func (w *world) copyFiles(n *node) func() keySet {
	dir := w.newDir(n.name + "-at-" + clock(time.Now()))
	require.NoError(w.t, os.CopyFS(dir, os.DirFS(n.Dir)))
	return sync.OnceValue(func() keySet { return w.readFiles(dir, w.disk.directives()...) })
}

// readFiles returns the keys that a standalone server loads from dir.
func (w *world) readFiles(dir string, directives ...string) keySet {
	reader := proc.NewNode(w.t, append(directives, "--logfile", w.path("readers.log"))...).In(dir).Start()
	defer reader.Kill()
	return keysOf(reader.MustReply("KEYS", writtenKeys))
}
