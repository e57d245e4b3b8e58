package transfer

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file implements registry.Mover with the links, the importer and the durability of atomic migration. Package keygroup decides
// each step. While the shard has the record of a move, the slots of other shards are hidden, because the surplus copies are there.

// foreignSlots returns the slots of other shards.
func foreignSlots(v *topology.View) (foreign slot.Set) {
	for s := range slot.Slot(slot.Count) {
		if slots.Elsewhere(v, s) {
			foreign.Add(s)
		}
	}
	return foreign
}

func (e *Engine) currentTerm() context.Context {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.term
}

// moveJob returns an unregistered job that ends with ctx and with the node's term. The caller must cancel it.
func (e *Engine) moveJob(ctx context.Context, covered slot.Set) *job {
	j := newJob(false, bus.NodeID{}, covered)
	j.term = e.currentTerm()
	j.ctx, j.cancel = context.WithCancelCause(j.term)
	stop := context.AfterFunc(ctx, func() { j.cancel(context.Cause(ctx)) })
	context.AfterFunc(j.ctx, func() { stop() })
	return j
}

// MoveChanged implements registry.Mover.
func (e *Engine) MoveChanged() { e.refresh() }

// StoreMove implements registry.Mover.
func (e *Engine) StoreMove(ctx context.Context, move keygroup.Move) (persistent bool, _ error) {
	j := e.moveJob(ctx, oneSlot(move.Slot))
	defer j.cancel(nil)
	persistent = e.Files.Persistent()
	return persistent, e.storeShard(j, persistent)
}

// storeShard puts the journal so far in the data files of the replicas, and of this node if local is true.
func (e *Engine) storeShard(j *job, local bool) error {
	var replicas []*topology.Node
	v := e.cluster.View()
	for i := range v.Nodes {
		if protocol.IsLiveReplica(v, v.Nodes[i].ID) {
			replicas = append(replicas, &v.Nodes[i])
		}
	}
	return e.withReplicas(j.ctx, j, replicas, roleStore, func() error {
		if !local {
			return nil
		}
		if err := e.Files.Store(j.ctx); err != nil {
			return fmt.Errorf("cannot write the data files: %w", err)
		}
		return nil
	})
}

// CopyKeys implements registry.Mover.
func (e *Engine) CopyKeys(ctx context.Context, move keygroup.Move, offers []keygroup.Offer) error {
	v := e.cluster.View()
	offers = slices.DeleteFunc(slices.Clone(offers), func(o keygroup.Offer) bool { return o.Keys == 0 || o.Shard == v.Shard.String() })
	if len(offers) == 0 {
		return nil
	}
	slices.SortFunc(offers, func(a, b keygroup.Offer) int { return strings.Compare(a.Shard, b.Shard) })
	m := &importer{Engine: e, job: e.moveJob(ctx, foreignSlots(v)), replayer: e.disp.NewReplayer(), generation: e.Store.Generation()}
	defer m.job.cancel(nil)
	err := causeOr(m.job.ctx, m.copyKeys(move, offers))
	switch {
	case errors.Is(err, errNoMemory):
		return &keygroup.Refusal{Reason: "the existing keys do not fit under the maxmemory of the group's shard"}
	case errors.Is(err, errFewDatabases):
		return &keygroup.Refusal{Reason: err.Error()}
	}
	return err
}

func (m *importer) copyKeys(move keygroup.Move, offers []keygroup.Offer) error {
	if recorded, ok := m.Groups.Move(); !ok || recorded.Seq != move.Seq {
		return errNotOffered
	}
	// Pieces of a large value would be appended to an earlier copy.
	if err := m.eachSurplus(m.job.ctx, move, func(*command.Ctx, [][]byte) error { return errors.New("the target already has copies") }); err != nil {
		return err
	}
	need, persistent := int64(0), m.Files.Persistent()
	for _, o := range offers {
		need, persistent = need+o.Bytes, persistent || o.Persistent
	}
	if err := m.replayer.Refusal(); err != nil {
		return err
	}
	if err := m.admit(uint64(max(need, 0)), ""); err != nil {
		return err
	}
	for _, o := range offers {
		if err := m.copyFrom(o.Shard, move.Seq); err != nil {
			return err
		}
	}
	if err := m.storeShard(m.job, persistent); err != nil {
		return err
	}
	if err := m.performCommon(m.job.ctx, m.job, protocol.Action{Op: protocol.Commit}); err != nil {
		return err
	}
	if m.Store.Generation() != m.generation {
		return protocol.ErrFlushed
	}
	return context.Cause(m.job.ctx)
}

// copyFrom applies the keys that a shard has offered in step seq.
func (m *importer) copyFrom(shard string, seq uint64) (err error) {
	source := primaryOf(m.cluster.View(), shard)
	if source == nil {
		return protocol.ErrReassign
	}
	l, err := m.dialAs(m.job.ctx, m.job, source, roleKeys, peerTimeout)
	if err != nil {
		return err
	}
	defer func() { m.hangUp(l, err) }()
	err = l.send(protocol.Frame{Kind: protocol.FrameBegin, Number: seq})
	for uncommitted := 0; err == nil; {
		var f protocol.Frame
		switch f, err = l.receive(); {
		case err != nil:
		case f.Kind == protocol.FrameReady:
			return nil
		case f.Kind == protocol.FrameCommands:
			err = m.applyFrame(m.job.ctx, f)
			uncommitted += len(f.Payload)
			if err == nil && uncommitted >= protocol.SyncBytes {
				uncommitted, err = 0, m.performCommon(m.job.ctx, m.job, protocol.Action{Op: protocol.Commit})
			}
		default:
			err = fmt.Errorf("unexpected frame %q from the source", f.Kind)
		}
	}
	return err
}

// primaryOf returns the primary of a shard that has slots, or nil.
func primaryOf(v *topology.View, shard string) *topology.Node {
	for s := range slot.Slot(slot.Count) {
		if at, owned := v.OwnerOf(s); owned && v.Nodes[at].Shard.String() == shard {
			return &v.Nodes[at]
		}
	}
	return nil
}

// SweepKeys implements registry.Mover. Clients cannot see the keys, so their deletion causes no keyspace events.
func (e *Engine) SweepKeys(ctx context.Context, move keygroup.Move) error {
	j := e.moveJob(ctx, slot.Set{})
	defer j.cancel(nil)
	return e.eachSurplus(j.ctx, move, func(c *command.Ctx, keys [][]byte) error {
		for _, key := range keys {
			c.Txn.Delete(key)
		}
		c.Effects.Append(c.Txn.DB(), append([][]byte{[]byte("UNLINK")}, keys...)...)
		return nil
	})
}

// eachSurplus passes the keys of a move that are in the slots of other shards to visit, in short units.
func (e *Engine) eachSurplus(ctx context.Context, move keygroup.Move, visit func(*command.Ctx, [][]byte) error) error {
	units, held := e.disp.NewUnits(), e.withKeys(new(foreignSlots(e.cluster.View())))
	for s := range held.All {
		for db, pos, more := 0, uint64(0), true; more; runtime.Gosched() {
			err := write(ctx, units, 0, new(oneSlot(s)), func(c *command.Ctx) error {
				if !slots.Elsewhere(e.cluster.View(), s) {
					return protocol.ErrReassign
				}
				c.Txn.SetView(store.ViewStream)
				more = selectNonEmpty(c.Txn, s, db)
				if !more {
					return nil
				}
				if c.Txn.DB() != db {
					db, pos = c.Txn.DB(), 0
				}
				var keys [][]byte
				pos = c.Txn.WalkSlot(s, pos, stepKeys, func(entry store.Entry) {
					if move.Moves(entry.Key()) {
						keys = append(keys, slices.Clone(entry.Key()))
					}
				})
				if pos == 0 {
					db++
				}
				if len(keys) == 0 {
					return nil
				}
				return visit(c, keys)
			})
			if err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}
