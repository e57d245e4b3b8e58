//go:build integration

package system

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// judgements run at the end of each round, while the clients are stopped. They get the keys that the cluster serves.
var judgements = []func(*world, keySet){judgeWrites, judgeReads, judgeReaders, judgeValues, judgeBackups, judgeDelays, judgeExpiry, judgeDocuments, judgeSeries, judgeSearch, judgeMovedKeys, judgeReadiness}

// awaitEqualCopies waits until no transaction is open and every replica equals its primary, and returns the keys.
func (w *world) awaitEqualCopies() (data keySet) {
	w.within(w.recoveryLimit(), "all transactions end and the replicas equal their primaries", func() bool {
		previous, c := data, w.takeCensus()
		data = keySet{}
		for _, group := range w.groups {
			digest := group[0].Do("DEBUG", "DIGEST")
			if !c.complete(group) || strings.HasPrefix(digest, "-") || !all(group, func(n *node) bool {
				info := n.Do("INFO", "cluster")
				open := proc.Field(info, "cross_shard_held") + proc.Field(info, "cross_shard_prepared")
				return c.of[n].memory != nil && strings.Trim(open, "0") == "" && n.Do("DEBUG", "DIGEST") == digest
			}) {
				data = nil
				return false
			}
			maps.Copy(data, c.of[group[0]].memory)
		}
		return previous != nil && maps.Equal(data, previous) // a request that timed out may have been running
	})
	return data
}

// findings groups requests by what was found about them.
type findings map[string][]*request

func (f findings) add(what string, q *request) { f[what] = append(f[what], q) }

func (f findings) report(to func(string)) {
	for _, what := range slices.Sorted(maps.Keys(f)) {
		list := f[what]
		to(fmt.Sprintf("%s: %d\n\tfirst: %s\n\tlast:  %s", what, len(list), list[0], list[len(list)-1]))
	}
}

func judgeWrites(w *world, data keySet) {
	wrong, excused := findings{}, findings{}
	for _, q := range w.traffic.history() {
		found := data.count(q)
		if found > 0 && q.outcome == refused {
			wrong.add("refused writes that took effect", q)
		}
		if found > 0 && found < len(q.keys) && !w.mayTear(q) {
			wrong.add("torn transactions", q)
		}
		for i, key := range q.keys {
			if data[key] || q.outcome != acknowledged {
				continue
			}
			if reason := w.excuse(q, i); reason != "" {
				excused.add("keys given up because "+reason, q)
			} else {
				wrong.add("acknowledged keys lost in "+q.lanes[i].tag, q)
			}
		}
	}
	excused.report(w.log)
	wrong.report(w.fail)
}

// judgeReads requires that a read shows the writes that were acknowledged before it, and in strict mode only writes that survive.
func judgeReads(w *world, data keySet) {
	wrong := findings{}
	for _, q := range w.traffic.history() {
		if q.reads == nil || q.outcome != acknowledged || q.reads.sent.Before(w.began) {
			continue
		}
		write, i := *q.reads, slices.Index(q.reads.lanes, q.lanes[0])
		switch q.reply {
		case "(nil)":
			if write.outcome == acknowledged && write.done.Before(q.sent) && w.excuse(&write, i) == "" {
				wrong.add("reads that missed an acknowledged write", q)
			}
		case "1":
			if write.outcome == refused {
				wrong.add("reads of a refused write", q)
			}
			write.outcome, write.done = acknowledged, earliest(write.done, q.done)
			if w.strict && !data[write.keys[i]] && w.excuse(&write, i) == "" {
				wrong.add("reads of a write that was undone", q)
			}
		default:
			wrong.add("reads of a value that no client wrote", q)
		}
	}
	wrong.report(w.fail)
}

// judgeValues requires that the owner of each key serves it, and that no write ran twice.
func judgeValues(w *world, data keySet) {
	for _, l := range w.lanes {
		keys := slices.DeleteFunc(slices.Sorted(maps.Keys(data)), func(key string) bool { return !strings.HasPrefix(key, l.tag) })
		var values []string
		w.within(w.recoveryLimit(), "a node serves the keys of "+l.tag, func() bool {
			values = w.awaitPrimary(l).Reply("MGET", keys).Texts()
			return len(values) == len(keys)
		})
		if i := slices.IndexFunc(values, func(v string) bool { return v != "1" }); i >= 0 {
			w.fail(fmt.Sprintf("%s was incremented once and is %q", keys[i], values[i]))
		}
	}
}

// judgeBackups requires that a backup has whole transactions, and the surviving writes that were acknowledged before it began.
func judgeBackups(w *world, data keySet) {
	wrong := findings{}
	for _, b := range w.backups {
		if b.tool.Code(proc.Patience) != 0 {
			w.log("a backup failed: " + proc.Tail(b.tool.Out.String(), 2))
			if _, stall := w.stalls.between(b.began, never); len(w.faults) == 0 && stall < 100*time.Millisecond {
				w.fail("the backup of a healthy cluster failed")
			}
			continue
		}
		saved := w.readBackup(b)
		for _, q := range w.traffic.history() {
			found := saved.count(q)
			if found > 0 && found < len(q.keys) && !w.mayTear(q) {
				wrong.add("torn transactions in "+b.dir, q)
			}
			if q.outcome == acknowledged && q.done.Before(b.began) && found < data.count(q) {
				wrong.add("acknowledged writes missing from "+b.dir, q)
			}
		}
	}
	wrong.report(w.fail)
}
