package sim

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production stamper and merger of the archive feed (cluster/recovery/cut), and checks every cut. It applies
// if Params.archive is set, which needs Units and Migrations. A journal is the chain of its writes, and an offset is their number.
// Layouts have only the slots with a key, so shards often become vacant.

const badCut = "inconsistent archive"

// archiver is a reader that restarts from its stored position for each cut.
type archiver struct {
	w        *World
	r        *rng
	skews    []core.Mono // by process
	journals map[string]*archivedJournal
	owned    map[string]uint64 // by shard: the last version of the slot map in which it had slots
	stored   []byte            // a cut.Position
	values   []uint64          // by key, at that position
	failure  error             // the first; it counts only if the cluster has lost no committed write
}

// archivedJournal is what the reader has received from a shard.
type archivedJournal struct {
	writes []*write
	now    cut.Tick
}

func toJSON[T cut.Position | cut.Mark | txn.Record](v *T) []byte {
	if v == nil {
		return nil
	}
	b, _ := json.Marshal(v)
	return b
}

func fromJSON[T cut.Position | cut.Mark | cut.TxnRecord](b []byte) (v T) {
	if b != nil && json.Unmarshal(b, &v) != nil {
		panic("sim: cannot decode " + string(b))
	}
	return v
}

func (w *World) startArchiver() {
	a := &archiver{w: w, r: stream(w.plan.Seed, forUnits+3), journals: map[string]*archivedJournal{}, values: make([]uint64, w.p.Keys)}
	a.owned, w.archiver = map[string]uint64{}, a
	var pos cut.Position
	most := pick(a.r, 0, w.p.T/4, 2*w.p.T)
	for _, p := range w.procs {
		a.skews = append(a.skews, a.r.in(0, min(most, 10*core.Second)))
		if slices.Contains(w.members(), p) && p.isPrimary() {
			pos.Shards = append(pos.Shards, &cut.Shard{ID: p.view.Shard.String(), Cursor: p.srv.journalEnd(), Layout: p.srv.layout()})
		}
	}
	a.stored = toJSON(&pos)
	a.run()
}

func (s *server) clockTick() cut.Tick {
	return cut.Tick((s.p.w.now + s.p.w.archiver.skews[s.p.i]) / core.Mono(cut.TickLength))
}

func (s *server) journalEnd() cut.Cursor { return cut.Cursor{Offset: int64(s.d.last.length())} }

func (s *server) layout() *cut.Layout {
	w, t := s.p.w, s.migrator.input().Transit
	l := &cut.Layout{Version: s.p.view.SlotVer, Incoming: cut.Slots{Set: t.Incoming}, Outgoing: cut.Slots{Set: t.Outgoing}}
	for key := range w.p.Keys {
		if s.p.view.MyShardOwns(w.slotOf(key)) {
			l.Owned.Add(w.slotOf(key))
		}
	}
	if shard := s.p.view.Shard.String(); !l.Owned.Empty() {
		w.archiver.owned[shard] = max(w.archiver.owned[shard], l.Version)
	}
	return l
}

// draining models the feed server's wait for the archive, from a shard's loss of its last slot until the reader has retired it.
func (s *server) draining() bool {
	a, shard := s.p.w.archiver, s.p.view.Shard.String()
	version, hadSlots := a.owned[shard]
	if !hadSlots || !s.layout().Owned.Empty() {
		return false
	}
	read := fromJSON[cut.Position](a.stored).Shard(shard)
	return read == nil || read.Retired == 0 || read.Layout.Version <= version
}

// stampBefore precedes a local write. As in the server, the layout already shows a change of the transit state.
func (s *server) stampBefore(o op) {
	if s.p.w.archiver == nil || o.unit != nil && o.unit.stamp != nil {
		return
	}
	if o.key >= s.p.w.p.Keys {
		s.d.kv[o.key] = o.val
	}
	if stamp, due := s.stamper.Stamp(s.clockTick(), s.layout()); due {
		s.appendStamp(stamp)
	}
}

func (s *server) appendStamp(stamp cut.Stamp) {
	s.d.append(op{key: -1, unit: &unitEntry{stamp: &stamp}})
	s.d.lastWrite = s.d.offset
}

// archiveMark returns protocol.Input.Mark.
func (j *job) archiveMark() []byte {
	if j.p.w.archiver == nil || j.d.transit(j.key)&outgoing == 0 {
		return toJSON(j.join)
	}
	return toJSON(j.stamper.Mark(j.p.view.Shard.String(), j.journalEnd()))
}

func (j *job) recordHandoff(payload []byte) error {
	var stamp cut.Stamp
	if peer := fromJSON[cut.Mark](payload); j.d.transit(j.key)&outgoing != 0 {
		stamp, _ = j.stamper.Stamp(j.clockTick(), j.layout())
		stamp.Join = &peer
	} else if j.draining() {
		return errors.New("the archive has not read the target's last writes")
	} else {
		stamp, j.join = j.stamper.Accept(j.clockTick(), j.layout(), &peer, j.p.view.Shard.String(), j.journalEnd())
	}
	j.appendStamp(stamp)
	return nil
}

func (a *archiver) run() {
	for _, p := range a.w.joined() {
		if p.data.answers() && p.srv.units != nil && p.srv.units.leased() && a.r.pct(80) && p.view.Cluster == a.w.home {
			a.fetch(p.srv)
		}
	}
	for a.failure == nil && a.next() {
		a.w.counts.cuts++
	}
	a.w.at(a.r.in(a.w.p.T/20, a.w.p.T/3), a.run)
}

// fetch models CLUSTER ARCHIVE READ.
func (a *archiver) fetch(s *server) {
	u, shard, last, offset, now := s.units, s.p.view.Shard.String(), s.d.last, s.d.offset, s.stamper.Now(s.clockTick())
	if a.w.p.ablateCut == cut.RuleCommitted {
		a.receive(shard, last, now)
		return
	}
	s.commits.Watch(&commit.Waiter{Goal: s.commits.EndGoal(commit.Committed | commit.Background), Done: func(r commit.Result) {
		u.after(0, func() {
			if r.Err == nil && u.leased() {
				last.commit(offset)
				a.receive(shard, last, now)
			}
		})
	}})
	s.syncAOF()
	s.advance()
}

func (a *archiver) receive(shard string, last *write, now cut.Tick) {
	j := cmp.Or(a.journals[shard], new(archivedJournal))
	var added []*write
	for ; last.length() > len(j.writes); last = last.prev {
		added = append(added, last)
	}
	if last != nil && last != j.writes[last.count-1] {
		a.failure = cmp.Or(a.failure, errors.New("a failover has taken back a part of the feed"))
	}
	slices.Reverse(added)
	j.writes, j.now, a.journals[shard] = append(j.writes, added...), now, j
}

func (a *archiver) Read(shard string, at cut.Cursor, tick cut.Tick) (*cut.Unit, error) {
	if j := a.journals[shard]; j != nil && at.Offset == int64(len(j.writes)) && j.now > tick {
		return &cut.Unit{End: at, Now: j.now, Idle: true}, nil
	}
	return a.Peek(shard, at)
}

func (a *archiver) Peek(shard string, at cut.Cursor) (*cut.Unit, error) {
	j := a.journals[shard]
	if j == nil || at.Offset >= int64(len(j.writes)) {
		return nil, errPending
	}
	u, writes := &cut.Unit{End: cut.Cursor{Offset: at.Offset + 1}, Now: j.now}, []op{j.writes[at.Offset].op}
	if e := writes[0].unit; e != nil {
		writes, u.Stamp, u.Txn = e.writes, e.stamp, fromJSON[cut.TxnRecord](toJSON(e.record))
	}
	u.Effects = func(_ *slot.Groups, emit func(*cut.Effect) error) (err error) {
		for _, o := range writes {
			if o.key < a.w.p.Keys && err == nil {
				err = emit(&cut.Effect{Kind: cut.Write, Slot: a.w.slotOf(o.key), Raw: binary.BigEndian.AppendUint64(nil, o.val)})
			}
		}
		return err
	}
	return u, nil
}

// next reports whether there was another cut. It must have each key's writes once and in order, and whole operations.
func (a *archiver) next() bool {
	h, values, counts := &a.w.history, slices.Clone(a.values), map[uint64]int{}
	var writers []uint64
	pos, err := cut.Next(fromJSON[cut.Position](a.stored), a, func(e *cut.Effect) error {
		key, val := a.w.keyOf(e.Slot), binary.BigEndian.Uint64(e.Raw)
		v, known := h.versions[val]
		if !known || v.replaced != values[key] {
			return fmt.Errorf("write %d of key %d follows write %d, but has replaced write %d", val, key, values[key], v.replaced)
		}
		values[key], writers = val, append(writers, v.writer)
		counts[v.writer]++
		return nil
	}, a.w.p.ablateCut)
	for _, o := range writers {
		if err == nil && counts[o] != h.operations[o].writeCount {
			err = fmt.Errorf("tick %d has %d of the %d writes of operation %d", pos.Tick, counts[o], h.operations[o].writeCount, o)
		}
	}
	if err == nil {
		a.stored, a.values = toJSON(&pos), values
	} else if !errors.Is(err, errPending) {
		a.failure = err
	}
	return err == nil
}

// check runs after the cluster has converged.
func (a *archiver) check() {
	w, final := a.w, newDependencies(a.w).final
	complete := w.until(4*w.p.T+12*core.Second, func() bool {
		for o := range final {
			if a.values[o.key] < o.val && a.failure == nil {
				return false
			}
		}
		return true
	})
	switch {
	case !w.lossless():
	case a.failure != nil:
		w.violated(badCut, "%v", a.failure)
	case !complete:
		w.violated(badCut, "the archive does not reach the final values: %s", a.stored)
	}
}
