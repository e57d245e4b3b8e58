//go:build integration

package system

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// This file tests that operators and load balancers can act on /readyz and `sextant cluster check`.

// trustAfter is the number of node timeouts after which a report must reflect a fault.
const trustAfter = 3

// visit is what a load balancer and a client found at one node.
type visit struct {
	interval
	ready bool
	// These are indexed by shard. own has the replies of the client port, and entry those of the port that the clients use.
	own, entry []string
}

const found = "0" // the reply to a visit's EXISTS

// visits is the record of the current round.
type visits struct {
	mu sync.Mutex
	of map[*node][]visit // guarded by mu; oldest first
}

func (v *visits) add(n *node, next visit) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.of[n] = append(v.of[n], next)
}

func (v *visits) take() (of map[*node][]visit) {
	v.mu.Lock()
	defer v.mu.Unlock()
	of, v.of = v.of, map[*node][]visit{}
	return of
}

// startVisits visits each node twice per node timeout.
func (w *world) startVisits() {
	w.visits.take()
	var visitors sync.WaitGroup
	for _, n := range w.nodes {
		opts := n.Client
		opts.Timeout, opts.IOTimeout = w.timeout, w.timeout
		visitors.Go(func() {
			for ; w.t.Context().Err() == nil; time.Sleep(w.timeout / 2) {
				w.visits.add(n, w.visit(n, opts))
			}
		})
	}
	w.t.Cleanup(visitors.Wait)
}

func (w *world) visit(n *node, opts client.Options) visit {
	v := visit{interval: interval{from: time.Now()}, ready: !n.paused.Load() && n.ready()}
	var reads [][]string
	for _, l := range w.lanes[:w.shards] {
		reads = append(reads, []string{"EXISTS", l.tag})
	}
	if v.ready {
		for _, reply := range proc.Send(n.Addr(), opts, reads...) {
			v.own = append(v.own, proc.Text(reply))
		}
		v.entry = v.own
	}
	if v.ready && w.endpoint {
		// Each shard has its own connection, because a reply waits for the earlier ones.
		v.entry = make([]string, w.shards)
		var asking sync.WaitGroup
		for shard, read := range reads {
			asking.Go(func() { v.entry[shard] = proc.Text(proc.Send(n.entry, opts, read)[0]) })
		}
		asking.Wait()
	}
	v.to = time.Now()
	return v
}

// judgeReadiness requires that a node that has been ready for some time serves each shard that has had a primary for that long. On
// the client port it may redirect to that primary. One failed visit is not enough, because a connection can fail for other reasons.
func judgeReadiness(w *world, _ keySet) {
	record := w.visits.take()
	for _, n := range w.nodes {
		for shard := range w.shards {
			for i := 1; i < len(record[n]); i++ {
				first, second := record[n][i-1], record[n][i]
				during := interval{first.from, second.to}
				primary := w.steadyPrimary(record, shard, during)
				if primary == nil || first.serves(shard, primary) || second.serves(shard, primary) {
					continue
				}
				if w.heldThroughout(record[n], during, func(v visit) bool { return v.ready }) && !w.wasBlank(n, during) {
					w.fail(fmt.Sprintf("at %s, %s had been ready for %d node timeouts, but answered %q for the shard of %s",
						clock(first.from), n, trustAfter, first.entry[shard], primary))
					break
				}
			}
		}
	}
}

func (v visit) serves(shard int, primary *node) bool {
	return !v.ready || v.entry[shard] == found || strings.Contains(v.entry[shard], "MOVED") && strings.HasSuffix(v.entry[shard], " "+primary.announced)
}

// steadyPrimary returns the node that served a shard throughout an interval and before it, or nil.
func (w *world) steadyPrimary(record map[*node][]visit, shard int, during interval) *node {
	for _, n := range w.nodes {
		if w.heldThroughout(record[n], during, func(v visit) bool { return v.ready && v.own[shard] == found }) {
			return n
		}
	}
	return nil
}

// heldThroughout reports whether all visits satisfy holds, from trustAfter node timeouts before an interval until after its end.
func (w *world) heldThroughout(record []visit, during interval, holds func(visit) bool) bool {
	last := slices.IndexFunc(record, func(v visit) bool { return v.from.After(during.to) })
	for i := last; i >= 0 && holds(record[i]); i-- {
		if record[i].to.Before(during.from) && w.stalls.elapsed(record[i].to, during.from) >= trustAfter*w.timeout {
			return true
		}
	}
	return false
}

// wasBlank reports whether n had no cluster during an interval. Such a node is ready, so that the tools can reach it.
func (w *world) wasBlank(n *node, during interval) bool {
	return slices.ContainsFunc(w.faults, func(f *fault) bool {
		return f.node == n && f.kind == joining && f.overlap(during.from, during.to) > 0
	})
}

// stopIfSafe stops a node that the tools call safe to stop, once the faults are old enough for them to know.
func stopIfSafe(w *world, r *rand.Rand) func() {
	entry := w.pick(r, func(n *node) bool { return !w.has(n, joining) })
	if entry == nil || !all(filter(w.nodes, (*node).Running), (*node).responsive) { // the tool would wait
		return nothing
	}
	quiet := time.Now()
	proc.Poll(proc.Patience, func() bool { return w.stalls.elapsed(quiet, time.Now()) > trustAfter*w.timeout })
	if out, err := proc.Run(w.tool("check", entry.announced)...); err != nil {
		w.log("check fails: " + proc.Tail(out, 3))
		return nothing
	}
	safe := w.safeToStop(entry)
	w.log(fmt.Sprint("check passes, and ", safe, " are safe to stop"))
	if len(safe) == 0 {
		return nothing
	}
	n, began := shuffled(r, safe)[0], time.Now()
	w.stop(n)
	limit := soak.Limit(maxDelay + w.timeout/2) // a handover takes several syncs, and a slow disk needs a fifth of T for each
	for shard := range w.shards {
		w.within(maxDelay, fmt.Sprint("shard ", shard, " accepts writes after a stop that check allowed"), func() bool { return w.serves(shard) })
		if pause := w.longestPause(w.lanes[shard], began); pause > limit {
			w.fail(fmt.Sprintf("check allowed the stop of %s, which paused the writes of shard %d for %v", n, shard, pause))
		}
	}
	return func() { w.start(n) }
}

func (w *world) safeToStop(entry *node) []*node {
	var s struct {
		Tolerance struct {
			Stop []struct {
				Nodes []string
				OK    bool
			}
		}
	}
	out, _ := proc.Run(w.tool("status", entry.announced, "--json")...)
	_ = json.Unmarshal([]byte(out), &s) // a tool that fails calls no node safe
	var ids []string
	for _, verdict := range s.Tolerance.Stop {
		if verdict.OK {
			ids = append(ids, verdict.Nodes...)
		}
	}
	return filter(w.nodes, func(n *node) bool { return n.responsive() && slices.Contains(ids, n.ID) })
}

// longestPause returns the longest time between two acknowledged writes of a lane since the given time.
func (w *world) longestPause(l *lane, since time.Time) (longest time.Duration) {
	for _, q := range w.traffic.history() {
		if q.outcome == acknowledged && len(q.keys) > 0 && q.lanes[0] == l && q.done.After(since) {
			longest = max(longest, w.stalls.elapsed(since, q.done))
			since = q.done
		}
	}
	return longest
}

// requireStalledDisk requires that check fails because of n's disk.
func (w *world) requireStalledDisk(n *node) {
	w.within(trustAfter*w.timeout, "check names the disk of "+n.name, func() bool {
		out, err := proc.Run(w.tool("check", filter(except(w.nodes, n), (*node).responsive)[0].announced)...)
		return err != nil && strings.Contains(out, "disk is stalled")
	})
}

// stopBesideAHungReplica hangs the disk of one replica, which cannot be known yet, and stops the primary. The cluster needs a quorum
// without these two, or the successor's first lease is also its last.
func stopBesideAHungReplica(w *world, a, b, c *node) {
	w.hangDisk(b)
	w.stop(a)
	_, stall := w.stalls.between(w.began, never)
	if !strings.Contains(w.logOf(c), "caught up to offset") && stall < w.timeout/2 {
		w.fail("the primary did not hand over to the healthy replica")
	}
	w.requireService(failoverLimit)
	w.requireStalledDisk(b)
	w.requireService(failoverLimit)
	w.end(b, hungDisk)
}

// failOverBesideAHungEntryNode changes the slot map while a node of another shard cannot save it.
func failOverBesideAHungEntryNode(w *world, a, _, _ *node) {
	sick := w.groups[1][1]
	w.hangDisk(sick)
	w.stop(a)
	w.requireService(restartLimit)
	w.within(trustAfter*w.timeout, sick.name+" fails /readyz", func() bool { return !sick.ready() })
	w.end(sick, hungDisk)
}

func hangAPrimaryThatSyncsEachWrite(w *world, a, _, _ *node) {
	w.slowDisks(2*time.Millisecond, a) // its event loops then leave the syncs to another thread
	w.wait(0.3)
	w.hangDisk(a)
	w.judgeService()
	w.requireStalledDisk(a)
	w.end(a, hungDisk)
}
