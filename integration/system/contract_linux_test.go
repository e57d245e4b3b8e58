//go:build integration

package system

import (
	"slices"
	"time"
)

// This file says which acknowledged writes docs/reference/consistency.md and docs/reference/transactions.md give up. Any other loss is a failure.

// excuse returns why the i-th key of a write may be missing, or "".
func (w *world) excuse(q *request, i int) string {
	if len(q.lanes) > 1 && w.mayTear(q) {
		return "a shard of the transaction restarted from older data"
	}
	for _, shard := range q.lanes[i].shards {
		for _, c := range w.censuses {
			if !w.strict && w.unreplicated(c, w.groups[shard], q, q.keys[i]) {
				return "the primary failed before a replica had the write"
			}
			if reason := w.destroyed(c, shard, q, q.keys[i]); reason != "" {
				return reason
			}
		}
	}
	if _, longest := w.stalls.between(q.sent, q.done.Add(w.timeout)); !w.strict && q.sent.After(w.began) && longest > w.timeout*3/4 {
		return "the machine paused the primary"
	}
	return ""
}

// unreplicated reports whether a primary failed with the key, and a running node without it could take over.
func (w *world) unreplicated(c *census, group []*node, q *request, key string) bool {
	for _, primary := range group {
		others := except(group, primary)
		for _, successor := range others {
			if !canReplace(c.of[successor], c.of[primary]) || !c.of[primary].mayHaveHeld(q, key) || c.of[successor].kept(key) ||
				!w.mayLack(c, successor, primary, q) {
				continue
			}
			// The successor must give way to a better replica that it can reach.
			if !slices.ContainsFunc(others, func(n *node) bool { return c.of[n].kept(key) && !w.disturbed(n) && !w.wasPartitioned(successor) }) {
				return true
			}
		}
	}
	return false
}

// mayLack reports whether an async replica without a write is still recent enough to replace its primary. Any replica may lack the
// writes of one lease. A member of the in-sync set may also lack those since its first fault, for the validity time. So may
// any replica of a primary without files, which the shard does not wait for.
func (w *world) mayLack(c *census, replica, primary *node, q *request) bool {
	if q.crossesShards() && !w.givesUpPrimary(c, replica, primary) { // its steps were committed
		return false
	}
	last := q.done
	for _, later := range w.traffic.history() {
		if later.outcome == acknowledged && later.done.After(last) && len(later.keys) > 0 && c.of[primary].showed(later) {
			last = later.done
		}
	}
	since := last
	if i := slices.IndexFunc(w.faults, func(f *fault) bool { return f.node == replica }); i >= 0 && (w.disk == noFiles || c.mayBeMember(replica, primary, w.groups[replica.shard])) {
		since = earliest(last, w.faults[i].from)
	}
	return w.stalls.elapsed(q.done, since) <= w.timeout && w.stalls.elapsed(q.done, last) <= 2*w.validity()
}

// givesUpPrimary reports whether an async replica that may lack committed writes can replace a primary, because that has no files.
func (w *world) givesUpPrimary(c *census, replica, primary *node) bool {
	impaired := slices.ContainsFunc(w.faults, func(f *fault) bool { return f.node == replica && f.from.Before(c.at) })
	return !w.strict && w.disk == noFiles && canReplace(c.of[replica], c.of[primary]) && (impaired || !c.complete(w.groups[replica.shard]))
}

// validity is the default time for which an async replica that does not replicate stays in the in-sync set.
func (w *world) validity() time.Duration { return 10*time.Second + 10*w.timeout }

func (w *world) wasPartitioned(n *node) bool {
	return slices.ContainsFunc(w.faults, func(f *fault) bool { return f.node == n && f.kind == partitioned })
}

// destroyed returns a reason if a crash erased the key from memory, and left it on no node that the shard had to consult.
func (w *world) destroyed(c *census, shard int, q *request, key string) string {
	group := w.groups[shard]
	if !slices.ContainsFunc(group, func(n *node) bool { return c.of[n].crashed && c.of[n].mayHaveHeld(q, key) }) {
		return ""
	}
	// A census misses the latest writes, but a primary that keeps running has them, and so has a member of a strict in-sync set.
	if slices.ContainsFunc(group, func(n *node) bool { return !w.disturbed(n) && (c.of[n].serving || w.strict && c.complete(group)) }) {
		return ""
	}
	return w.givenUp(c, group, q, key)
}

// givenUp returns why a shard that restarts after a census may lack an acknowledged key, or "".
func (w *world) givenUp(c *census, group []*node, q *request, key string) string {
	holders := filter(group, func(n *node) bool { return c.of[n].kept(key) })
	switch {
	case len(holders) == 0 && !w.durable(c, group, q, key):
		return "no copy survived"
	case len(holders) > 0 && all(holders, func(n *node) bool { return q.done.After(c.of[n].awaited) && w.stayedAway(n, c.at) }):
		return "the surviving copies returned too late"
	}
	return ""
}

// durable reports whether the key had to be in some node's files at a census.
func (w *world) durable(c *census, group []*node, q *request, key string) bool {
	slow := slices.ContainsFunc(w.faults, func(f *fault) bool {
		return (f.kind == slowDisk || f.kind == hungDisk || f.kind == fullDisk) && f.overlap(q.done, q.done.Add(2*time.Second)) > 0
	})
	if w.disk == aofAlways || w.disk == aofEverysec && !slow && w.stalls.elapsed(q.done, c.at) > 2*time.Second {
		return true
	}
	// Neither a handover nor a full sync may take a write off the disks.
	return w.disk != noFiles && slices.ContainsFunc(w.censuses[:slices.Index(w.censuses, c)], func(earlier *census) bool {
		return slices.ContainsFunc(group, func(n *node) bool { return earlier.of[n].files != nil && earlier.of[n].kept(key) })
	})
}

// stayedAway reports whether the shard can have given up on n after a crash. A candidate waits two node timeouts for a silent node.
// The test allows n half of one to make itself known.
func (w *world) stayedAway(n *node, crash time.Time) bool {
	resumed, firstBack := never, never
	for _, other := range except(w.groups[n.shard], n) {
		back := crash
		for _, f := range w.faults {
			if f.node == other && f.kind == down && !f.from.After(crash) && f.to.After(crash) {
				back = f.to
			}
		}
		firstBack = earliest(firstBack, back)
	}
	for _, q := range w.traffic.history() {
		if q.outcome == acknowledged && q.lanes[0] == w.lanes[n.shard] && q.sent.After(crash) {
			resumed = earliest(resumed, q.done)
		}
	}
	return slices.ContainsFunc(w.faults, func(f *fault) bool {
		silences := f.node == n && (f.kind == down || f.kind == paused) || f.kind == partitioned && f.node.shard == n.shard
		since := firstBack
		if since.Equal(crash) { // a node that kept running has counted from the start of the silence
			since = earliest(f.from, crash)
		}
		stalled, _ := w.stalls.between(since, f.to.Add(w.timeout))
		return silences && f.overlap(crash, resumed) > 0 && f.to.Sub(since)+stalled > w.timeout*3/2
	})
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// mayTear reports whether a shard of a transaction across slots can have lost committed writes: a node crashed, no member of the
// in-sync set is known to have kept running, and the files that the shard restarted from did not have to hold the transaction.
// Or the shard gave up a primary without files.
func (w *world) mayTear(q *request) bool {
	if q.lanes[0] == q.lanes[1] || w.disk == aofAlways {
		return false
	}
	for i, l := range q.lanes {
		for _, shard := range l.shards {
			group := w.groups[shard]
			for _, c := range w.censuses {
				crashed := slices.ContainsFunc(group, func(n *node) bool { return c.of[n].crashed })
				survived := slices.ContainsFunc(group, func(n *node) bool { return !w.disturbed(n) && (c.of[n].serving || c.complete(group)) })
				if crashed && !survived && q.sent.Before(c.at) && (q.outcome != acknowledged || w.givenUp(c, group, q, q.keys[i]) != "") {
					return true
				}
				for _, primary := range group {
					lacks := func(n *node) bool {
						return w.givesUpPrimary(c, n, primary) && c.of[primary].mayHaveHeld(q, q.keys[i]) &&
							!c.of[n].kept(q.keys[i]) && w.mayLack(c, n, primary, q)
					}
					if q.sent.Before(c.at) && slices.ContainsFunc(except(group, primary), lacks) {
						return true
					}
				}
			}
		}
	}
	return false
}
