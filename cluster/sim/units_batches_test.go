//go:build integration

package sim

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
)

// This file runs the production group commit beside the other units.

type batchCounts struct{ committed, split, inDoubt int }

type batchedWrite struct {
	*operation
	keys []int
}

// batchingEntry is an entry node during one life of its process.
type batchingEntry struct {
	s       *server
	r       *rng
	counts  *batchCounts
	batcher txn.Batcher[batchedWrite]
}

// add starts a write to the hot keys, and sometimes to another.
func (e *batchingEntry) add(hot []int) {
	w := e.s.p.w
	keys := slices.Clone(hot)
	if e.r.pct(25) {
		keys = append(keys, e.r.n(w.p.Keys))
	}
	o, u := w.history.begin(w.now), &txn.Unit{MaxReadBytes: unitReadBytes}
	o.writeCount = len(keys)
	var shards []string
	for _, key := range keys {
		u.Ops = append(u.Ops, txn.Op{Call: unitCall(verbWrite, key, o.number), Slot: w.slotOf(key), Write: true})
		owner, _ := unitNetwork{e.s}.Owner(w.slotOf(key))
		shards = append(shards, owner.Shard)
	}
	slices.Sort(shards)
	m := txn.Member[batchedWrite]{Request: batchedWrite{o, keys}, Class: txn.Class{Shards: fmt.Sprint(slices.Compact(shards))}, Unit: u}
	if e.r.pct(3) { // a guard that fails
		m.Added = []txn.Guard{{Key: strconv.Itoa(hot[0]), Read: txn.Op{Call: unitCall(verbRead, hot[0], o.number), Slot: w.slotOf(hot[0])}}}
	}
	m.Removed = [][]byte{[]byte(strconv.Itoa(hot[0]))}
	if batch := e.batcher.Add(m); batch != nil {
		e.commit(batch)
	}
}

// lossyDecisions loses some answers to a Decide. Random faults rarely leave a batch both uncertain and committed.
type lossyDecisions struct {
	unitNetwork
	r *rng
}

func (n lossyDecisions) Call(node string, r *txn.Request, timeout time.Duration, done func(txn.Response)) {
	n.unitNetwork.Call(node, r, timeout, func(got txn.Response) {
		if r.Kind == txn.Decide && len(r.Calls) > 2 && n.r.pct(20) {
			got = txn.Response{Status: txn.Lost}
		}
		done(got)
	})
}

func (e *batchingEntry) attempt(u *txn.Unit, done func(txn.Result)) *txn.Coordinator {
	w := e.s.p.w
	id := txn.ID{Origin: uint64(e.s.p.i), Seq: w.token()}
	return txn.Coordinate(id, u, pick(e.r, txn.InTurn, txn.InTurn, txn.AtOnce), lossyDecisions{unitNetwork{e.s}, e.r}, w.unitTimeouts(), done)
}

func (e *batchingEntry) release(batch *txn.Batch[batchedWrite], status txn.Status) {
	for _, next := range e.batcher.Release(batch, status) {
		e.commit(next)
	}
}

func (e *batchingEntry) commit(batch *txn.Batch[batchedWrite]) {
	c := e.attempt(txn.Merge(batch.Members), func(merged txn.Result) {
		switch {
		case len(batch.Members) == 1:
		case merged.Status == txn.OK:
			e.counts.committed++
		case merged.Status == txn.Lost:
			e.counts.inDoubt++
		default:
			e.counts.split++
		}
		e.release(batch, merged.Status)
		for i, res := range txn.Distribute(batch.Members, merged) {
			if m := batch.Members[i]; res.Status == txn.Retry {
				e.s.whenRunning(e.r.in(0, 2*e.s.p.w.p.T), func() {
					e.attempt(m.Unit, func(alone txn.Result) { e.answer(m.Request, alone) })
				})
			} else {
				e.answer(m.Request, res)
			}
		}
	})
	e.s.whenRunning(e.r.in(0, e.s.p.w.p.T), func() { // safety must not depend on when a batch counts as blocked
		c.Withdraw()
		e.release(batch, 0)
	})
}

func (e *batchingEntry) answer(write batchedWrite, res txn.Result) {
	write.refused = res.Status != txn.OK && res.Status != txn.Lost
	if res.Status == txn.OK {
		write.observe(write.keys, res.Replies)
		write.ended = e.s.p.w.now
	}
}

// playBatches plays a plan while bursts of writes to hot keys arrive on random nodes.
func playBatches(pl Plan, traced bool, counts *batchCounts) Result {
	w := newWorld(pl, traced)
	for range pl.Primaries*(1+pl.Replicas) + pl.Spares {
		w.add().start(false)
	}
	if !w.form() {
		return w.result()
	}
	w.phase, w.home = faulty, w.procs[0].view.Cluster
	w.addClients()
	w.startUnits()
	r, entries := stream(pl.Seed, forUnits+4), map[*server]*batchingEntry{}
	burst := func() {
		p, hot := pick(r, w.members()...), w.drawKeys(r)[:2]
		if !p.data.answers() || p.view == nil || p.view.Cluster != w.home {
			return
		}
		if entries[p.srv] == nil {
			entries[p.srv] = &batchingEntry{s: p.srv, r: r, counts: counts}
		}
		for range 7 {
			entries[p.srv].add(hot)
		}
	}
	for at := w.p.T / 4; at < pl.Length; at += w.p.T / 4 {
		w.at(at, burst)
	}
	w.run(2 * w.p.T)
	w.runMigrations(stream(pl.Seed, forMigrations), w.now+pl.Length)
	for _, f := range pl.Faults {
		w.at(f.At, func() { w.strike(f) })
	}
	for _, step := range []func(){func() { w.run(pl.Length) }, w.heal, w.checkUnits} {
		if w.bad == nil {
			step()
		}
	}
	return w.result()
}

func TestCrossShardUnitsInBatches(t *testing.T) {
	n := seedCount(48, 16)
	var batches batchCounts
	plan := func(seed uint64) Plan { return unitPlan(seed, calmNet) }
	total := checkSeeds(t, n, plan, func(pl Plan, traced bool) Result { return playBatches(pl, traced, &batches) })
	t.Logf("%d seeds, %d histories checked, %d handoffs, %d elections; batches: %+v", n, total.Histories, total.Handoffs, total.Elections, batches)
	if n >= 16 {
		require.Greater(t, min(batches.committed, batches.split), 5*n)
		require.Positive(t, batches.inDoubt)
		require.GreaterOrEqual(t, total.Histories, uint64(n/4))
		require.Positive(t, min(total.Handoffs, total.Elections))
	}
}
