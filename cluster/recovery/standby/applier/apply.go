package applier

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// waitLimit bounds each wait of a batch, and pollInterval paces those without a signal: for a pause, a hold or backpressure.
	waitLimit, pollInterval = 5 * time.Second, time.Millisecond
	// flushKeys is about how many keys a flush visits in one lock hold.
	flushKeys = 256
)

var (
	allSlots   = slot.SetOf(slot.Range{Last: slot.Count - 1})
	errDelayed = errors.New("writes are held back by a pause, a snapshot, a transaction, a migration or a change of the key groups")
)

// plan is a batch whose commands are valid.
type plan struct {
	*standby.Batch
	commands []standby.Command
	entries  []*command.Command // of each
	touched  slot.Set
	grows    bool
	swaps    bool // it changes all slots of the shard
}

func writes(cmd *command.Command) bool { return cmd.Flags&(command.Write|command.MayReplicate) != 0 }

// validate accepts commands on the keys of one of the batch's slots, changes of libraries, and SWAPDB.
func (s *Service) validate(b *standby.Batch, payload []byte) (*plan, error) {
	commands, err := standby.ParsePayload(payload)
	if err != nil || b.Role.State != standby.Standby && (len(commands) > 0 || b.Flush != nil || b.To != standby.Drained) {
		return nil, resp.ErrSyntax
	}
	p := &plan{Batch: b, commands: commands, entries: make([]*command.Command, len(commands))}
	var refs []command.KeyRef
	for i, c := range commands {
		cmd, refusal := s.disp.Table().FindJournaled(c.Argv)
		if refusal != "" {
			return nil, refusal
		} else if c.DB >= s.deps.Store.Databases() {
			return nil, resp.Errorf("ERR The archive uses database %d; raise cluster-databases", c.DB)
		}
		refs, _ = cmd.KeysOf(c.Argv, refs[:0], false)
		valid := writes(cmd) && (cmd.Dist.Place == dist.SharedState || cmd.Dist.Place == dist.OnlyShard)
		if len(refs) > 0 {
			at := b.Groups.Of(c.Argv[refs[0].Index])
			p.touched.Add(at)
			valid = (writes(cmd) || cmd.Flags&command.ReadOnly != 0) && b.Slots.Has(at) &&
				!slices.ContainsFunc(refs[1:], func(r command.KeyRef) bool { return b.Groups.Of(c.Argv[r.Index]) != at })
		}
		if !valid || cmd.Flags&(command.RunsScript|command.HandsOver|command.Admin|command.PubSub) != 0 {
			return nil, resp.Errorf("ERR This %s is not valid in the batch", cmd.FullName())
		}
		p.entries[i], p.grows, p.swaps = cmd, p.grows || cmd.Flags&command.DenyOOM != 0, p.swaps || cmd.Dist.Place == dist.OnlyShard
	}
	return p, nil
}

// apply runs a batch. It returns the replies to its reads, in RESP, or else waits for its commit.
func (s *Service) apply(b *standby.Batch, payload []byte) ([]byte, error) {
	p, err := s.validate(b, payload)
	if err != nil {
		return nil, err
	}
	if replies, err := s.run(p); err != nil || len(replies) > 0 {
		return replies, err
	}
	ctx, cancel := context.WithTimeout(s.lifetime, waitLimit)
	defer cancel()
	if !s.deps.Commit(ctx) {
		return nil, errors.New("the batch is not committed yet")
	}
	return nil, nil
}

func (s *Service) run(p *plan) (replies []byte, err error) {
	s.applying.Lock()
	defer s.applying.Unlock()
	if s.applying.replayer == nil {
		s.applying.replayer = s.disp.NewReplayer()
	}
	switch r := s.applying.replayer; {
	case p.To == standby.Drained:
		err = s.drain(p.Batch)
	case p.Flush != nil:
		err = s.flush(p.Batch)
	case p.grows && !r.MakeRoom(time.Now().UnixMilli()) && !r.NearLimit():
		err = resp.Error("OOM A standby does not evict keys. Raise maxmemory, or add shards")
	case len(p.commands) > 0:
		err = r.Refusal()
	}
	if err != nil {
		return nil, err
	}
	err = s.unit(p.Batch, &allSlots, &p.touched, func(c *command.Ctx) (err error) {
		if p.swaps && (s.deps.Migrating() || p.Slots.Set != s.held()) {
			return errDelayed
		}
		replies, err = s.replay(c, p)
		return err
	})
	return replies, err
}

// replay journals how far it has come, also if a command fails.
func (s *Service) replay(c *command.Ctx, p *plan) (replies []byte, err error) {
	r, to, off := s.applying.replayer, p.To, c.Effects.Off
	var encoded []byte
	for i, call := range p.commands {
		cmd := p.entries[i]
		c.Effects.Off = off || !writes(cmd)
		if !c.Effects.Off {
			encoded = resp.AppendCommand(encoded[:0], call.Argv...)
		}
		c.Txn.SelectDB(call.DB)
		if err = r.Replay(cmd, call.Argv, encoded); err != nil {
			to, err = p.From, resp.Errorf("%s %.100q failed: %v", failureCode(err), call.Argv[:min(len(call.Argv), 2)], err)
			to.Step = max(to.Step, call.Step-1)
			break
		}
		if writes(cmd) {
			s.applied.Inc()
		} else {
			replies = append(replies, r.Reply()...)
		}
	}
	c.Effects.Off = off
	if to != p.From {
		_, progress := s.state()
		s.journal(c, progress.Advance(p.Batch, to, s.held()))
	}
	if len(replies)+cap(encoded) > 1<<20 { // do not keep buffers of that size
		s.applying.replayer = nil
	}
	return replies, err
}

// failureCode returns ERR if a command would fail again, so that the follower gives up.
func failureCode(err error) string {
	switch reply, _ := errors.AsType[resp.Error](err); {
	case reply == command.ErrFeatureLevel:
		return resp.ErrTryAgain.Code()
	case reply.Code() == resp.ErrOOM.Code(), reply.Code() == resp.ErrTryAgain.Code():
		return reply.Code()
	}
	return "ERR"
}

func (s *Service) admit(b *standby.Batch) error {
	role, progress := s.state()
	if b.To != standby.Drained && !b.Groups.Equal(s.deps.Store.Groups()) { // a drain routes no keys, and the archiver may not read the groups
		return standby.ErrMoved
	}
	return progress.Admit(b, role, s.writable())
}

// unit runs f with the stripes of locked, once nothing delays a write to touched, and only if the batch is then still due.
func (s *Service) unit(b *standby.Batch, locked, touched *slot.Set, f func(*command.Ctx) error) error {
	return s.retry(func() (err error) {
		ran := s.applying.replayer.Run(time.Now().UnixMilli(), 0, locked, func(c *command.Ctx) {
			if err = s.admit(b); err == nil && s.delays(touched) {
				err = errDelayed
			} else if err == nil {
				err = f(c)
			}
		})
		if !ran {
			if err = s.admit(b); err == nil {
				err = errDelayed
			}
		}
		return err
	})
}

func (s *Service) delays(slots *slot.Set) bool {
	for at := range slots.All {
		if s.disp.Delays(at, true) {
			return true
		}
	}
	return !slots.Empty() && s.deps.Regrouping()
}

func (s *Service) retry(attempt func() error) error {
	for end := time.Now().Add(waitLimit); ; time.Sleep(pollInterval) {
		if err := attempt(); err != errDelayed || s.lifetime.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// drain waits for the transactions that were admitted before the node became read-only.
func (s *Service) drain(b *standby.Batch) error {
	return s.retry(func() error {
		if err := s.admit(b); err != nil || !s.deps.Transacting() {
			return err
		}
		return errDelayed
	})
}

// flush journals UNLINK, which a running slot migration forwards.
func (s *Service) flush(b *standby.Batch) (err error) {
	f, sameSlots := b.Flush, b.Groups.Equal(b.Flush.Groups)
	for db := range s.deps.Store.Databases() {
		for at := range b.Slots.All {
			if f.DB >= 0 && f.DB != db || sameSlots && !f.Slots.Has(at) || s.deps.Store.DBSize(db) == 0 || !s.hasKeys(db, at) {
				continue
			}
			only := slot.SetOf(slot.Range{First: at, Last: at})
			for cursor, more := uint64(0), true; more && err == nil; more = cursor != 0 {
				err = s.unit(b, &only, &only, func(c *command.Ctx) error {
					c.Txn.SelectDB(db)
					cursor = unlinkSome(c, f, at, cursor)
					return s.lifetime.Err()
				})
			}
		}
	}
	return err
}

func (s *Service) hasKeys(db int, at slot.Slot) bool {
	var t store.Txn
	t.Begin(s.deps.Store, 0, at)
	defer t.End()
	t.SetView(store.ViewStream)
	t.SelectDB(db)
	return t.CountInSlot(at) > 0
}

func unlinkSome(c *command.Ctx, f *standby.Flush, at slot.Slot, cursor uint64) uint64 {
	argv := [][]byte{[]byte("UNLINK")}
	c.Txn.SetView(store.ViewStream)
	cursor = c.Txn.WalkSlot(at, cursor, flushKeys, func(e store.Entry) {
		if f.Slots.Has(f.Groups.Of(e.Key())) {
			argv = append(argv, bytes.Clone(e.Key()))
		}
	})
	for _, key := range argv[1:] {
		c.Txn.Delete(key)
	}
	if len(argv) > 1 {
		c.Effects.Append(c.Txn.DB(), argv...)
	}
	return cursor
}
