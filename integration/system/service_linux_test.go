//go:build integration

package system

import (
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/integration/internal/soak"
)

const (
	// The longest time without service, in node timeouts: after the first fault of a round, and after several.
	failoverLimit = 2.5
	restartLimit  = 6
	// maxDelay bounds the wait of a client whose shards have kept their primaries.
	maxDelay = 1500 * time.Millisecond
)

// mustServe reports whether a quorum and a complete copy of every shard certainly run.
func (w *world) mustServe() bool {
	active := w.activeFaults()
	return len(active) == 0 || len(active) == 1 && active[0].tolerated
}

// judgeService waits for all shards to accept writes or to say why not, if the current faults allow that.
func (w *world) judgeService() {
	switch active := w.activeFaults(); {
	case w.mustServe() && len(w.faults) <= 1:
		w.requireService(failoverLimit)
	case w.mustServe():
		w.requireService(restartLimit)
	case len(active) == 1 && active[0].kind == down && active[0].node.shard >= 0 && w.replicas > 0:
		w.requireServiceOrReason(active[0].node)
	}
}

// requireService requires that all shards accept a write within a number of node timeouts.
func (w *world) requireService(timeouts float64) {
	shard, start := 0, time.Now()
	limit := time.Duration(timeouts * float64(w.timeout))
	if w.disk == aofAlways && slices.ContainsFunc(w.faults, func(f *fault) bool { return f.kind == hungDisk }) {
		limit += overdueAfter
	}
	w.within(limit, "all shards accept writes", func() bool {
		for shard < w.shards && w.serves(shard) {
			shard++
		}
		return shard == w.shards
	})
	w.log(fmt.Sprint("all shards serve after ", time.Since(start).Round(time.Millisecond)))
}

func affect(lanes ...*lane) {
	for _, l := range lanes {
		l.affected = earliest(l.affected, time.Now())
	}
}

// markAffected notes the lanes that the faults so far may delay. Faults of replicas delay none while a quorum remains.
func (w *world) markAffected() {
	disturbed := filter(w.nodes, w.disturbed)
	primaries := filter(disturbed, func(n *node) bool { return n.shard >= 0 && w.groups[n.shard][0] == n })
	quorum := len(disturbed) == 1 || w.shards > 1 && (len(primaries) == 0 || all(disturbed, func(n *node) bool { return n.shard == primaries[0].shard }))
	if !quorum || len(primaries) > 0 && !w.partialCoverage {
		affect(w.lanes...)
	}
	for _, primary := range primaries {
		if w.endpoint { // a transaction holds its slots while it waits for the failed shard
			affect(w.movableLanes()...)
		}
		for _, l := range w.lanes {
			if slices.Contains(l.shards, primary.shard) {
				affect(l)
			}
		}
	}
}

// delayLimit returns the longest wait on a lane that is not affected. Every node can be an entry node, even a replica. If it
// fails, its transactions keep their slots until the holds time out; see docs/reference/limits.md.
func (w *world) delayLimit(l *lane) time.Duration {
	if w.endpoint && len(w.faults) > 0 && slices.Contains(w.movableLanes(), l) {
		return maxDelay + min(max(w.timeout/2, 250*time.Millisecond), 2*time.Second)
	}
	return maxDelay
}

// judgeDelays bounds the time from a client's first attempt to its next success, while its lane and its node were not affected.
func judgeDelays(w *world, _ keySet) {
	waiting, wrong := map[string]time.Time{}, findings{}
	for _, q := range w.traffic.history() {
		if q.client == "" || q.sent.Before(w.began) || w.disturbed(q.via) && (w.endpoint || q.outcome != acknowledged) {
			delete(waiting, q.client)
			continue
		}
		if waiting[q.client].IsZero() {
			waiting[q.client] = q.sent
		}
		limit := soak.Limit(w.delayLimit(q.lanes[0]))
		end := earliest(q.done, q.lanes[0].affected)
		if q.anyCopy != nil {
			limit += leaveFrozenCopy
			for _, l := range w.lanes { // its attempts may have used any lane
				end = earliest(end, l.affected)
			}
		}
		if w.stalls.elapsed(waiting[q.client], end) > limit {
			wrong.add(fmt.Sprint("requests to unaffected shards that waited for more than ", limit), q)
		}
		if q.outcome == acknowledged {
			delete(waiting, q.client)
		}
	}
	wrong.report(w.fail)
}
