package sim

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/txn"
)

// This file has the requests that use several shards without a transaction: a model of the endpoint's validated reads, and
// pipelines on the production coordinator.

// readRule names a rule of validated reads, for ablation.
type readRule uint8

const (
	readComparesVersions readRule = iota + 1
	readRespectsHolds
)

// version models the version request of a link.
func (s *server) version(key int) (_ uint64, ok bool) {
	u, w := s.units, s.p.w
	if u == nil || !u.Serves(w.slotOf(key)) || s.p.view.Opened.Has(w.slotOf(key)) || s.state.Admission.Loading {
		return 0, false
	}
	for _, l := range u.locks {
		if l.Exclusive && slices.Contains(l.Slots, w.slotOf(key)) && w.p.ablateRead != readRespectsHolds {
			return 0, false
		}
	}
	return s.routeChanges + uint64(s.d.generation) + s.d.versions[key], true
}

// startRead reads keys with their versions, and then asks for the versions again. A read that fails ends without a result.
func (w *World) startRead(from *server, keys []int) {
	o, pending := w.history.begin(w.now), 2*len(keys)
	var second []func()
	for _, key := range keys {
		owner, _ := unitNetwork{from}.Owner(w.slotOf(key))
		p := w.byIP(owner.Node)
		if p == nil || !p.up || p.foreign() {
			return
		}
		to := p.srv
		var first uint64
		second = append(second, func() {
			w.carry(from, to, func() {
				if now, ok := to.version(key); !ok || now != first && w.p.ablateRead != readComparesVersions {
					return
				}
				if pending--; pending == 0 {
					o.ended = w.now
					w.counts.ValidatedReads++
				}
			})
		})
		received := func(a answer) {
			if a.v != vDone {
				return
			}
			o.reads = append(o.reads, op{key: key, val: a.val})
			if pending--; pending == len(keys) {
				for _, validate := range second {
					validate()
				}
			}
		}
		from.whenRunning(w.unitFaults.in(0, w.p.T/10), func() { // links have different backlogs
			w.carry(from, to, func() {
				var ok bool
				if first, ok = to.version(key); ok {
					to.handle(request{key: key, answer: func(a answer) { w.carry(to, from, func() { received(a) }) }})
				}
			})
		})
	}
}

// startPipeline runs one command on each key. Each is an operation of its own. If all have run, they must have run in order.
func (w *World) startPipeline(r *rng, s *server, keys []int) {
	u, ops := new(txn.Unit), make([]*operation, len(keys))
	for i, key := range keys {
		verb := verbRead
		if ops[i] = w.history.begin(w.now); r.pct(75) {
			verb, ops[i].writeCount = verbWrite, 1
		}
		u.Ops = append(u.Ops, txn.Op{Call: unitCall(verb, key, ops[i].number), Slot: w.slotOf(key), Write: verb == verbWrite})
	}
	u.MaxReadBytes = unitReadBytes
	txn.Coordinate(txn.ID{Origin: uint64(s.p.i), Seq: w.token()}, u, txn.Pipelined, unitNetwork{s}, w.unitTimeouts(), func(res txn.Result) {
		if res.Status == txn.Lost {
			return
		}
		whole := res.Status == txn.OK && !slices.ContainsFunc(res.Replies, func(reply []byte) bool { return reply == nil })
		for i, o := range ops {
			if o.refused = res.Status != txn.OK || res.Replies[i] == nil; !o.refused {
				o.observe(keys[i:], res.Replies[i:i+1])
				o.ended, o.followsPrevious = w.now, whole && i > 0
			}
		}
		if whole {
			w.counts.Pipelines++
		}
	})
}

// runRuns starts a read or a pipeline on a random node from time to time, until the cluster is healed.
func (w *World) runRuns(r *rng) {
	if w.phase == healed {
		return
	}
	if p := pick(r, w.members()...); p.data.answers() && p.view != nil && p.view.Cluster == w.home {
		if keys := w.drawKeys(r); r.pct(25) {
			w.startPipeline(r, p.srv, keys)
		} else {
			w.startRead(p.srv, keys)
		}
	}
	w.at(r.in(w.p.T/50, w.p.T/10), func() { w.runRuns(r) })
}
