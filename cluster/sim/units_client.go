package sim

import (
	"encoding/binary"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production coordinator of cross-shard units on random nodes.

// unitNetwork implements txn.Network for one process. Requests travel on connections of their own, so they may be lost,
// delayed and reordered, but are never duplicated.
type unitNetwork struct{ s *server }

func (n unitNetwork) Now() time.Duration              { return time.Duration(n.s.p.local()) }
func (n unitNetwork) After(d time.Duration, f func()) { n.s.whenRunning(core.Mono(d), f) }
func (n unitNetwork) Epoch(node string) uint64        { return n.s.epochs[node] }
func (n unitNetwork) Cancelled() bool                 { return false }

func (n unitNetwork) Owner(s slot.Slot) (txn.Owner, bool) {
	v := n.s.p.view
	if v == nil {
		return txn.Owner{}, false
	}
	i, ok := v.OwnerOf(s)
	if !ok {
		return txn.Owner{}, false
	}
	return txn.Owner{Shard: v.Nodes[i].Shard.String(), Node: v.Nodes[i].IP}, true
}

func (n unitNetwork) Send(node string, r *txn.Request) { n.Call(node, r, 0, func(txn.Response) {}) }

func (n unitNetwork) Call(node string, r *txn.Request, timeout time.Duration, done func(txn.Response)) {
	from, w := n.s, n.s.p.w
	if from.epochs == nil {
		from.epochs = map[string]uint64{}
	}
	answer := func(got txn.Response) {
		if first := done; first != nil {
			done = nil
			if got.Epoch != 0 {
				from.epochs[node] = got.Epoch
			}
			first(got)
		}
	}
	to := w.byIP(node)
	if to == nil || !to.up || to.foreign() {
		from.whenRunning(w.p.LatMax, func() { answer(txn.Response{Status: txn.Retry}) })
		return
	}
	n.After(timeout, func() { answer(txn.Response{Status: txn.Lost}) })
	s := to.srv
	deliver := func() {
		reply := func(got txn.Response) { w.carry(s, from, func() { answer(got) }) }
		if s.units == nil {
			reply(txn.Response{Status: txn.Retry})
		} else {
			s.units.Handle(r, reply)
		}
	}
	if r.Kind == txn.Hold && r.Lock.Order == txn.AtOnce && w.unitFaults.pct(10) { // an inquiry may overtake it
		from.whenRunning(w.unitFaults.in(0, core.Mono(timeout)), func() { w.carry(from, s, deliver) })
	} else {
		w.carry(from, s, deliver)
	}
}

// carry runs deliver on to, unless the message is lost.
func (w *World) carry(from, to *server, deliver func()) {
	r, delay := w.unitFaults, w.net.lat[from.p.i][to.p.i]+w.unitFaults.in(0, w.p.Jitter)
	if !w.net.passes(from.p, to.p) || w.phase == faulty && r.n(400) < w.p.LossPct {
		return
	}
	if w.phase == faulty && r.n(200) == 0 { // a retransmission that outlasts the sender's timeout
		delay += r.in(0, 2*w.p.T)
	}
	to.whenRunning(delay, deliver)
}

// runUnits starts a unit on a random node from time to time, until the cluster is healed.
func (w *World) runUnits(r *rng) {
	if w.phase == healed {
		return
	}
	if p := pick(r, w.members()...); p.data.answers() && p.view != nil && p.view.Cluster == w.home {
		w.startUnit(r, p.srv)
	}
	w.at(r.in(w.p.T/50, w.p.T/5), func() { w.runUnits(r) })
}

// unitReadBytes is a limit that no unit reaches.
const unitReadBytes = 1 << 20

func (w *World) drawKeys(r *rng) (keys []int) {
	first, step := r.n(w.p.Keys), 1+r.n(max(w.p.Keys/4, 1))
	for i := range 2 + r.n(3) {
		keys = append(keys, (first+i*step)%w.p.Keys)
	}
	return keys
}

// startUnit draws a unit that reads and writes two to four keys. Every write also returns the value that it replaces.
func (w *World) startUnit(r *rng, s *server) {
	o, u := w.history.begin(w.now), &txn.Unit{MaxReadBytes: unitReadBytes}
	readOnly, planned := r.pct(25), r.pct(30)
	var writes []txn.Op
	var readKeys, writeKeys []int
	for _, key := range w.drawKeys(r) {
		write := !readOnly && r.pct(75)
		read := txn.Op{Call: unitCall(verbRead, key, o.number), Slot: w.slotOf(key), Write: write}
		change := txn.Op{Call: unitCall(verbWrite, key, o.number), Slot: w.slotOf(key), Write: true, Receives: planned && key%2 == 0}
		readKeys = append(readKeys, key)
		if write {
			writes, writeKeys = append(writes, change), append(writeKeys, key)
		}
		if write && !planned {
			u.Ops = append(u.Ops, change)
		} else {
			u.Ops = append(u.Ops, read)
		}
	}
	o.writeCount = len(writes)
	var probed [][]byte
	if planned {
		u.Plan = func(replies [][]byte) []txn.Op {
			probed = replies
			return writes
		}
	}
	var attempt func(left int)
	attempt = func(left int) {
		txn.Coordinate(txn.ID{Origin: uint64(s.p.i), Seq: w.token()}, u, pick(r, txn.InTurn, txn.AtOnce), unitNetwork{s}, w.unitTimeouts(), func(res txn.Result) {
			switch {
			case res.Status == txn.OK && planned:
				o.observe(readKeys, probed)
				o.observe(writeKeys, res.Replies)
			case res.Status == txn.OK:
				o.observe(readKeys, res.Replies)
			case res.Status == txn.Lost:
				w.counts.UnitsInDoubt++
				return
			case left > 0:
				s.whenRunning(r.in(0, w.p.T/4), func() { attempt(left - 1) })
				return
			default:
				o.refused = true
				return
			}
			w.counts.Units++
			o.ended = w.now
		})
	}
	attempt(r.n(4))
}

func (o *operation) observe(keys []int, replies [][]byte) {
	for i, reply := range replies {
		if reply != nil {
			o.reads = append(o.reads, op{key: keys[i], val: binary.BigEndian.Uint64(reply)})
		}
	}
}
