//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// A workload has one client on each of its lanes. A write increments keys that no other request uses,
// so any copy shows whether it holds the write, and how often the write ran.
type workload struct {
	name  string
	pace  time.Duration // the mean time between requests
	lanes func(*world) []*lane
	next  func(*world, *lane) *request
}

var workloads = []workload{
	{"writes", 120 * time.Millisecond, func(w *world) []*lane { return w.lanes[1:] }, singleWrite},
	{"fast writes", 15 * time.Millisecond, func(w *world) []*lane { return w.lanes[:1] }, singleWrite},
	{"transactions", 120 * time.Millisecond, (*world).movableLanes, anyTransaction},
	{"reads", 100 * time.Millisecond, (*world).movableLanes, readLatest},
	{"fast reads", 30 * time.Millisecond, func(w *world) []*lane { return w.lanes[:1] }, readLatest},
	{readers, 60 * time.Millisecond, readerLanes, readAnyCopy},
	{"samples", 80 * time.Millisecond, seriesLanes, writeSample},
}

// readLatest reads the key of the lane's latest write, which may still be running.
func readLatest(_ *world, l *lane) *request {
	q, key := &request{lanes: []*lane{l}, reads: l.latest.Load()}, l.tag
	if q.reads != nil {
		key = q.reads.keys[slices.Index(q.reads.lanes, l)]
	}
	q.commands = [][]string{{"GET", key}}
	return q
}

func singleWrite(w *world, l *lane) *request { return w.newWrite(l) }

func transaction(w *world, l *lane) *request {
	if w.endpoint {
		return w.newWrite(l, w.movableLanes()[rand.IntN(w.shards)])
	}
	return w.newWrite(l, l)
}

// lane is a slot that clients use. Each shard starts with two. The first stays there; the second can move and carries the transactions.
type lane struct {
	tag      string
	shards   []int     // the possible owners in this round
	affected time.Time // from then on, the events of this round may delay the lane's clients
	latest   atomic.Pointer[request]
}

func newLanes(shards int) (lanes []*lane) {
	for _, tag := range slices.Concat([]string{"{b}", "{c}", "{a}"}[:shards], []string{"{f}", "{g}", "{d}"}[:shards]) {
		lanes = append(lanes, &lane{tag: tag})
	}
	return lanes
}

func (l *lane) slot() int {
	if l.tag == groupedLane {
		return int(slot.OfString(laneGroup))
	}
	return int(slot.OfString(l.tag))
}

func (w *world) movableLanes() []*lane { return w.lanes[w.shards:] }

type outcome string

const (
	acknowledged outcome = "acknowledged"
	refused      outcome = "refused"
	inDoubt      outcome = "in doubt"
)

// request is one attempt of a client. It is never repeated.
type request struct {
	commands [][]string
	lanes    []*lane
	keys     []string   // of a write: one for each lane
	reads    *request   // of a read: the write whose key it asks for, or nil
	anyCopy  []*request // of a read on the reader port: the write of each key

	client     string // empty for the test's own probes and the impatient clients
	via        *node
	sent, done time.Time
	outcome    outcome
	reply      string
}

func (q *request) String() string {
	return fmt.Sprintf("%s to %s via %s: %v %s: %s", clock(q.sent), clock(q.done), q.via, q.commands, q.outcome, q.reply)
}

// crossesShards reports whether q is a transaction whose keys were on different shards throughout the round.
func (q *request) crossesShards() bool {
	return len(q.lanes) > 1 && !slices.ContainsFunc(q.lanes[0].shards, func(shard int) bool { return slices.Contains(q.lanes[1].shards, shard) })
}

const writtenKeys = "{?}w*"

func (w *world) newWrite(lanes ...*lane) *request {
	q := &request{lanes: lanes}
	for _, l := range lanes {
		key := fmt.Sprint(l.tag, "w", w.traffic.lastKey.Add(1))
		q.keys, q.commands = append(q.keys, key), append(q.commands, []string{"INCR", key})
	}
	if len(lanes) > 1 {
		q.commands = slices.Concat([][]string{{"MULTI"}}, q.commands, [][]string{{"EXEC"}})
	}
	for _, l := range lanes {
		l.latest.Store(q)
	}
	return q
}

// traffic is the record of all requests.
type traffic struct {
	running sync.RWMutex // a client holds it for reading during a request
	lastKey atomic.Int64
	clients []string // owned by the test's goroutine

	mu       sync.Mutex
	requests []*request // guarded by mu; in the order of their completion
}

func (t *traffic) record(q *request, replies []resp.Value) {
	q.done, q.outcome = time.Now(), inDoubt
	if len(replies) == len(q.commands) {
		q.outcome = acknowledged
		if i := slices.IndexFunc(replies, func(v resp.Value) bool { return v.Err() != nil }); i >= 0 {
			q.outcome, q.reply = refused, proc.Text(replies[i])
		} else {
			q.reply = proc.Text(replies[len(replies)-1])
		}
		if strings.Contains(q.reply, "-INDOUBT") || strings.Contains(q.reply, "-IOERR") {
			q.outcome = inDoubt
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests = append(t.requests, q)
}

func (t *traffic) history() []*request {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.requests)
}

// retain keeps the writes that are in data for later rounds. They have been read, so they count as acknowledged.
func (t *traffic) retain(data keySet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests = slices.DeleteFunc(t.requests, func(q *request) bool { return len(q.keys) == 0 || data.count(q) < len(q.keys) })
	for _, q := range t.requests {
		if q.outcome != acknowledged {
			q.outcome, q.done = acknowledged, time.Now()
		}
	}
}

func (w *world) startClients() {
	var clients sync.WaitGroup
	for _, load := range workloads {
		for _, l := range load.lanes(w) {
			name := load.name + " on " + l.tag
			w.traffic.clients = append(w.traffic.clients, name)
			clients.Go(func() {
				for next := (*node)(nil); w.t.Context().Err() == nil; {
					next = w.runConnection(name, load, l, next)
				}
			})
		}
	}
	if w.endpoint {
		w.startImpatientClients(&clients)
	}
	w.t.Cleanup(clients.Wait)
}

// runConnection sends requests to n, or to a random node if n is nil, until one fails. It returns the target of a redirection.
func (w *world) runConnection(name string, load workload, l *lane, n *node) (next *node) {
	if n == nil {
		time.Sleep(40 * time.Millisecond) // backoff
		n = w.nodes[rand.IntN(len(w.nodes))]
	}
	if n.paused.Load() {
		return nil
	}
	opts := n.Client
	opts.Timeout, opts.IOTimeout = time.Second, 3*time.Second
	addr := n.entry
	if load.name == readers {
		addr = n.reader
	}
	conn, err := client.Dial(w.t.Context(), addr, opts)
	if err != nil {
		return nil
	}
	defer conn.Close()
	for w.t.Context().Err() == nil {
		q := load.next(w, l)
		w.traffic.running.RLock()
		q.client, q.via, q.sent = name, n, time.Now()
		replies, _ := conn.Pipeline(q.commands) // missing replies leave the request in doubt
		w.traffic.record(q, replies)
		failed := q.outcome != acknowledged
		w.traffic.running.RUnlock()
		time.Sleep(rand.N(2 * load.pace))
		if failed {
			if i := slices.IndexFunc(w.nodes, func(n *node) bool { return strings.HasSuffix(q.reply, " "+n.announced) }); i >= 0 {
				return w.nodes[i]
			}
			break
		}
	}
	return nil
}

// awaitClients waits until a new request of every client has succeeded.
func (w *world) awaitClients() {
	start := time.Now()
	for _, name := range w.traffic.clients {
		w.within(w.recoveryLimit(), name+" succeed", func() bool {
			return slices.ContainsFunc(w.traffic.history(), func(q *request) bool {
				return q.client == name && q.outcome == acknowledged && q.sent.After(start)
			})
		})
	}
}

// serves reports whether a node of the shard acknowledges a write.
func (w *world) serves(shard int) bool {
	return slices.ContainsFunc(filter(w.groups[shard], (*node).responsive), func(n *node) bool {
		q := w.newWrite(w.lanes[shard])
		q.via, q.sent = n, time.Now()
		opts := n.Client
		opts.Timeout, opts.IOTimeout = time.Second, time.Second
		w.traffic.record(q, proc.Send(n.Addr(), opts, q.commands...))
		return q.outcome == acknowledged
	})
}
