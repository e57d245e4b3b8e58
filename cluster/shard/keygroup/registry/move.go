package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file performs the actions of a change that moves existing keys between shards.

// Mover carries the keys of a move. A method that takes a context fails if the node is not the primary throughout.
type Mover interface {
	// MoveChanged follows each change of Service.Move. Stripes may be held.
	MoveChanged()
	// StoreMove returns when the data files of the shard have the journal so far, and reports whether this node has any.
	StoreMove(context.Context, keygroup.Move) (persistent bool, _ error)
	// CopyKeys fetches the keys that other shards have offered, and commits and stores them. A permanent failure is a *keygroup.Refusal.
	CopyKeys(context.Context, keygroup.Move, []keygroup.Offer) error
	// SweepKeys deletes the keys of a move that are in the slots of other shards.
	SweepKeys(context.Context, keygroup.Move) error
}

// offer is the keys that this process has offered. Judge bounds their number, and they are dropped when the step ends.
type offer struct {
	seq        uint64
	keys       []keygroup.Key
	generation uint64 // of the store before the keys were listed
}

// Move returns the shard's record of a move, if it has one.
func (s *Service) Move() (keygroup.Move, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.machine.Move()
}

// Offered returns the keys that this process has offered in step seq, and the generation of the store for which they are valid.
func (s *Service) Offered(seq uint64) (keys []keygroup.Key, generation uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.offer
	return o.keys, o.generation, o.seq == seq && seq != 0
}

func (s *Service) setMove(move keygroup.Move) {
	s.update(func(m *keygroup.Machine) { m.Recorded(move) })
	s.deps.Mover().MoveChanged()
}

// MoveSection returns the section of the metadata that has the shard's keygroup.Move.
func (s *Service) MoveSection() metadata.Section { return moveSection{s} }

type moveSection struct{ s *Service }

func (m moveSection) Apply(value []byte) error {
	var move keygroup.Move
	err := json.Unmarshal(value, &move)
	if err == nil {
		m.s.setMove(move)
	}
	return err
}

func (m moveSection) Snapshot() []byte {
	if move, ok := m.s.Move(); ok {
		return keygroup.Encode(move)
	}
	return nil
}

func (m moveSection) Clear() { m.s.setMove(keygroup.Move{}) }

// record replaces the shard's record of a move if valid allows it. All stripes are held meanwhile.
func (w *worker) record(move keygroup.Move, valid func() bool) (done bool) {
	w.units.Run(time.Now().UnixMilli(), 0, new(slot.SetOf(slot.Range{Last: slot.Count - 1})), func(c *command.Ctx) {
		done = valid()
		if done {
			c.Effects.Append(0, metadata.Command(keygroup.MoveSectionName, keygroup.Encode(move))...)
			w.setMove(move)
		}
	})
	return done
}

// during returns a context that ends with the step of state, or after the timeout of its change.
func (w *worker) during(state keygroup.State) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(w.lifetime, state.Change.Timeout())
	w.deps.Spawn(func() {
		defer cancel()
		for m, changed := w.read(); m.Known().Seq == state.Seq; m, changed = w.read() {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, cancel
}

// offerKeys returns the shard's answer to a move, or nil if the node has none yet. REQUIRES: inspect has approved the change.
func (w *worker) offerKeys(state keygroup.State) keygroup.Op {
	ctx, cancel := w.during(state)
	defer cancel()
	move, v := state.Move(), w.deps.View()
	shard, found := v.Shard.String(), keygroup.Inspection{Inherited: !w.deps.Store.Groups().Equal(move.From)}
	w.regrouping.Each(func(_ int, e store.Entry) { found.Misplaced = found.Misplaced || !v.MyShardOwns(move.From.Of(e.Key())) })
	if refusal := state.Change.Judge(v, found); refusal != nil { // before the record, which would have such a key deleted
		return keygroup.Vote(state.Seq, shard, refusal)
	}
	if !w.record(move, func() bool { old, exists := w.Move(); return !exists || old.Seq == move.Seq }) {
		return nil
	}
	for ended := w.disp.CurrentWriters(); !ended(); w.sleep(nil, pollEvery) { // a transaction from before the record may still flush
		if ctx.Err() != nil {
			return nil
		}
	}
	listed, answer := offer{seq: state.Seq, generation: w.deps.Store.Generation()}, keygroup.Offer{Shard: shard}
	w.regrouping.Each(func(db int, e store.Entry) {
		listed.keys = append(listed.keys, keygroup.Key{DB: db, Name: bytes.Clone(e.Key())})
		answer.Keys, answer.Bytes = answer.Keys+1, answer.Bytes+e.MemoryUsage()+e.SavedBytes()+w.deps.IndexBytes(db, e)
	})
	if !w.deps.Commit(ctx) {
		return nil
	}
	if !v.MyShardOwns(move.Slot) { // files without the record would bring the originals back, even deleted ones
		var err error
		if answer.Persistent, err = w.deps.Mover().StoreMove(ctx, move); err != nil {
			return keygroup.Vote(state.Seq, shard, refusalOf(err))
		}
	}
	// An archive that registers after this check gets no base while the record exists.
	if refusal := state.Change.Judge(w.deps.View(), w.inspection()); refusal != nil {
		return keygroup.Vote(state.Seq, shard, refusal)
	}
	if w.deps.Store.Generation() != listed.generation {
		return nil
	}
	w.update(func(*keygroup.Machine) { w.mu.offer = listed })
	return keygroup.Offered(state.Seq, answer)
}

// copyKeys runs the move's only attempt. If its last proposal fails, the next call ends the move.
func (w *worker) copyKeys(state keygroup.State) {
	result, err := w.submit(keygroup.BeginCopy(state.Seq))
	if err != nil || result.Head.Seq != state.Seq {
		return
	}
	ctx, cancel := w.during(state)
	defer cancel()
	verdict := keygroup.Copied(state.Seq)
	if err := w.deps.Mover().CopyKeys(ctx, state.Move(), result.Offers); err != nil {
		verdict = keygroup.Vote(state.Seq, "", refusalOf(err))
	} else if refusal := state.Change.Judge(w.deps.View(), keygroup.Inspection{Migrating: w.deps.Migrating()}); refusal != nil {
		verdict = keygroup.Vote(state.Seq, "", refusal)
	}
	_, _ = w.submit(verdict)
}

func refusalOf(err error) *keygroup.Refusal {
	if refusal, ok := errors.AsType[*keygroup.Refusal](err); ok {
		return refusal
	}
	return &keygroup.Refusal{Reason: fmt.Sprintf("the existing keys could not move: %.300v", err), Temporary: true}
}

// sweep deletes the copies that do not count after a move, and then the record.
func (w *worker) sweep(move keygroup.Move) {
	w.cancelScan()
	generation := w.deps.Store.Generation()
	if w.deps.Mover().SweepKeys(w.lifetime, move) == nil &&
		w.record(keygroup.Move{}, func() bool { return w.deps.Store.Generation() == generation }) {
		w.deps.ScheduleSave()
	}
}
