package transfer

import (
	"context"
	"errors"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// This file sends the keys that move to a key group. They are fenced, so there are no writes to forward.

var errNotOffered = errors.New("the shard has a new primary, or the change has ended")

// keySender is the source's end of a link with roleKeys. The link's goroutine owns it.
type keySender struct {
	*Engine
	link       *link
	term       context.Context
	units      *dispatch.Units
	generation uint64 // of the store when the keys were listed
	encoder    value.CommandEncoder
	db         int
	commands   []byte // for db, and not sent yet
}

// serveKeys sends the keys that this node has offered in the step that the target names.
func (e *Engine) serveKeys(l *link) error {
	request, err := l.receive()
	if err != nil {
		return err
	}
	keys, generation, ok := e.Groups.Offered(request.Number)
	if !ok || request.Kind != protocol.FrameBegin {
		return errNotOffered
	}
	s := &keySender{Engine: e, link: l, term: e.currentTerm(), units: e.disp.NewUnits(), generation: generation}
	for _, key := range keys {
		if err := s.send(key); err != nil {
			return err
		}
	}
	if err := s.flush(); err != nil {
		return err
	}
	return l.send(protocol.Frame{Kind: protocol.FrameReady})
}

// send skips a key that has expired or was evicted. It encodes a large value in pieces, without its stripe.
func (s *keySender) send(key keygroup.Key) error {
	if key.DB != s.db || len(s.commands) >= frameBytes {
		if err := s.flush(); err != nil {
			return err
		}
		s.db = key.DB
	}
	var large *record
	s.encoder.Emit = func(argv [][]byte, _ int) error {
		s.commands = resp.AppendCommand(s.commands, argv...)
		if large == nil || len(s.commands) < frameBytes {
			return nil
		}
		return s.flush()
	}
	err := write(s.term, s.units, key.DB, new(oneSlot(s.Store.Slot(key.Name))), func(c *command.Ctx) error {
		if s.Store.Generation() != s.generation { // also after a change of the groups
			return errNotOffered
		}
		c.Txn.SetView(store.ViewStream)
		entry, exists := c.Txn.Lookup(key.Name, store.NoTouch|store.NoStats)
		if !exists {
			return nil
		}
		r := record{key.Name, entry.Value(), entry.ExpireAt(), entry.Blessed()}
		if r.UncompressedBytes() <= value.PieceBytes {
			return r.encode(&s.encoder)
		}
		large = r.clone()
		return nil
	})
	if large == nil {
		return err
	}
	defer large.release()
	return large.encode(&s.encoder)
}

func (s *keySender) flush() error {
	if len(s.commands) == 0 {
		return nil
	}
	s.sentBytes.Add(int64(headerBytes + len(s.commands)))
	err := s.link.send(protocol.Frame{Kind: protocol.FrameCommands, Number: uint64(s.db), Payload: s.commands})
	s.commands = s.commands[:0]
	return err
}
