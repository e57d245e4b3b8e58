package sim

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production participant of cross-shard units (cluster/endpoint/txn) on the models of the journal and the
// request path. It applies if Params.Units is set.

// A call reads or writes one key. Its arguments are a verb, the key, and the number of the client's operation.
const (
	verbRead byte = iota
	verbWrite
)

func unitCall(verb byte, key int, operation uint64) txn.Call {
	return txn.Call{Argv: [][]byte{{verb}, {byte(key)}, binary.BigEndian.AppendUint64(nil, operation)}}
}

// unitEntry is a journal entry that changes several keys and the ledger at once.
type unitEntry struct {
	writes []op
	record *txn.Record
	stamp  *cut.Stamp
}

func (d *dataset) applyUnit(e *unitEntry) {
	for _, o := range e.writes {
		d.set(o)
	}
	if e.stamp != nil {
		d.p.srv.stamper.Observe(e.stamp.Tick)
	}
	if e.record != nil {
		d.units.Apply(e.record)
		d.changes++
	}
}

func (d *dataset) replaceUnits(snapshot *txn.Record) {
	d.units = txn.Ledger{}
	d.units.Apply(snapshot)
}

// unitShard implements txn.Shard for one term of a primary.
type unitShard struct {
	*txn.Participant
	s        *server
	term     uint64
	epoch    uint64
	locks    map[txn.ID]*txn.Lock
	waiting  []func()     // ordinary requests on held slots
	draining map[int]*job // by key: the export that refuses new holds
}

// followTerm replaces the participant when the term has changed.
func (s *server) followTerm() {
	w, term := s.p.w, s.state.Term
	if !w.p.Units || s.units != nil && s.units.term == term {
		return
	}
	if s.units != nil {
		s.units.wake()
	}
	s.units = nil
	if term == 0 {
		return
	}
	u := &unitShard{s: s, term: term, epoch: w.token() << 32, locks: map[txn.ID]*txn.Lock{}, draining: map[int]*job{}}
	inherited, timeouts := s.d.units.Snapshot(), w.unitTimeouts()
	timeouts.Hold = pick(s.r, timeouts.Hold/8, timeouts.Hold, timeouts.Hold, 2*timeouts.Hold) // safety must not depend on it
	w.counts.InheritedIntents += uint64(len(inherited.Intents))
	u.Participant, s.units = txn.NewParticipant(u, inherited, timeouts, w.p.ablateUnit), u
	u.tick()
}

// discardUnits models crossshard.Service.Discard: a node that leaves its shard drops the ledger and restarts its participant.
func (s *server) discardUnits() {
	s.d.units = txn.Ledger{}
	if s.units != nil {
		s.units.wake()
		s.units = nil
		s.followTerm()
	}
}

func (w *World) unitTimeouts() txn.Timeouts { return txn.TimeoutsFor(time.Duration(w.p.T)) }

// after runs f after d, unless the term has ended.
func (u *unitShard) after(d core.Mono, f func()) {
	u.s.whenRunning(d, func() {
		if u.s.units == u {
			f()
		}
	})
}

func (u *unitShard) tick() {
	u.after(core.Mono(u.s.p.w.unitTimeouts().Retry()), func() {
		u.Tick()
		u.tick()
	})
}

func (u *unitShard) Epoch() uint64      { return u.epoch + u.s.routeChanges }
func (u *unitShard) Now() time.Duration { return time.Duration(u.s.p.local()) }

func (w *World) keyOf(s slot.Slot) int {
	for key := range w.p.Keys {
		if w.slotOf(key) == s {
			return key
		}
	}
	panic("sim: a unit names a slot without a key")
}

func (u *unitShard) Serves(s slot.Slot) bool {
	return u.s.p.serves() && u.s.route(request{key: u.s.p.w.keyOf(s)}).v == vDone
}

func (u *unitShard) leased() bool { return u.s.p.view.Serving && u.s.p.local() < u.s.p.lease }

func (u *unitShard) Acquire(id txn.ID, l *txn.Lock) (r txn.Response, wait bool) {
	p := u.s.p
	for _, s := range l.Slots {
		if !u.Serves(s) || u.s.state.Admission.Loading {
			return txn.Response{Status: txn.Retry}, false
		}
		if export := u.draining[p.w.keyOf(s)]; export != nil && export.alive() || p.view.Opened.Has(s) {
			return txn.Response{Status: txn.Busy}, false
		}
	}
	u.locks[id] = l
	r.Status = txn.OK
	r.Reads, _ = u.run(l.Reads)
	return r, false
}

// run returns the value that each call has found, and the writes.
func (u *unitShard) run(calls []txn.Call) (replies [][]byte, writes []op) {
	p, w := u.s.p, u.s.p.w
	for _, c := range calls {
		key := int(c.Argv[1][0])
		found := p.data.kv[key]
		for _, earlier := range writes {
			if earlier.key == key {
				found = earlier.val
			}
		}
		// SETSLOT NODE on another node discards a slot's keys without asking the owner. A unit that holds the slot still ends there.
		discarded := w.check.seized.Has(w.slotOf(key)) && !p.view.MyShardOwns(w.slotOf(key))
		w.check.executing(p, key, discarded)
		if c.Argv[0][0] == verbWrite {
			w.lastVal++
			writes = append(writes, op{key: key, val: w.lastVal})
			w.history.wrote(binary.BigEndian.Uint64(c.Argv[2]), found, w.lastVal)
		}
		replies = append(replies, binary.BigEndian.AppendUint64(nil, found))
	}
	return replies, writes
}

func (u *unitShard) Inherit(in *txn.Intent) {
	u.locks[in.ID] = &txn.Lock{Slots: in.Slots, Exclusive: true}
}

func (u *unitShard) Release(id txn.ID) {
	delete(u.locks, id)
	u.wake()
}

func (u *unitShard) wake() {
	for _, retry := range u.waiting {
		u.s.whenRunning(0, retry)
	}
	u.waiting = nil
}

// holds reports whether a unit holds slot s.
func (u *unitShard) holds(s slot.Slot) bool {
	return u != nil && u.Uses(new(slot.SetOf(slot.Range{First: s, Last: s})))
}

// delays sets an ordinary request aside if its slot is held.
func (u *unitShard) delays(q request) bool {
	if u == nil || u.s.p.w.p.ablateUnitWait {
		return false
	}
	for _, l := range u.locks {
		if (l.Exclusive || q.write) && slices.Contains(l.Slots, u.s.p.w.slotOf(q.key)) {
			u.waiting = append(u.waiting, func() { u.s.handle(q) })
			return true
		}
	}
	return false
}

func (u *unitShard) Write(wr *txn.Write) ([][]byte, bool) {
	p, d := u.s.p, u.s.d
	if !u.s.state.Leading || !p.admitsWrites() || !u.leased() {
		return nil, false
	}
	results, writes := u.run(wr.Calls)
	d.append(op{key: -1, unit: &unitEntry{writes: writes, record: wr.Record}})
	d.lastWrite = d.offset
	for _, o := range writes {
		u.s.wrote(o.key)
	}
	if wr.Release {
		u.Release(wr.ID)
	}
	p.w.disturb(p)
	return results, true
}

func (u *unitShard) Commit(d txn.Durability, done func()) {
	s, last, offset := u.s, u.s.d.last, u.s.d.offset
	var leased func()
	leased = func() {
		if u.leased() {
			last.commit(offset)
			done()
		} else {
			u.after(s.p.w.p.T/20, leased)
		}
	}
	if d == txn.Visible && !s.state.Strict {
		u.after(0, done)
		return
	}
	s.commits.Watch(&commit.Waiter{Goal: s.commits.EndGoal(commit.Committed), Done: func(r commit.Result) {
		if r.Err == nil {
			u.after(0, leased)
		}
	}})
	s.syncAOF()
	s.advance()
}

func (u *unitShard) Call(r *txn.Request, done func(txn.Response)) {
	n := unitNetwork{u.s}
	owner, _ := n.Owner(r.Slot)
	if w := u.s.p.w; w.phase == faulty && u.s.r.pct(25) { // as if the view were very old
		owner.Node = pick(u.s.r, w.members()...).ip
	}
	n.Call(owner.Node, r, u.s.p.w.unitTimeouts().Hold, func(got txn.Response) {
		if u.s.units == u {
			done(got)
		}
	})
}

// drained makes an export refuse new holds on its key, and reports whether no unit uses the key any more.
func (j *job) drained() bool {
	u := j.units
	if u == nil {
		return true
	}
	u.draining[j.key] = j
	return !u.Uses(&j.slots)
}

// disturb sometimes fails a primary right after it has journaled a step of a unit. Random faults rarely hit that moment.
func (w *World) disturb(p *proc) {
	r := w.unitFaults
	if w.phase != faulty || w.now < w.disturbed || !r.pct(5) {
		return
	}
	f := Fault{Kind: pick(r, faultCrash, faultCrashEmpty, faultIsolate, faultPause, faultReplStall, faultReplStall), A: p.i, B: p.i, Dur: r.in(w.p.T, 3*w.p.T), X: r.next() >> 32}
	w.disturbed = w.now + f.Dur + 2*w.p.T
	if f.Kind == faultReplStall { // the primary answers for a moment, and then dies with its last entries
		for _, q := range w.procs {
			w.net.stall[p.i][q.i] = w.now + w.p.T/2
		}
		f.Kind, f.At = faultCrashEmpty, r.in(0, w.p.T/3)
	}
	w.at(f.At, func() {
		if w.phase == faulty {
			w.strike(f)
		}
	})
}
