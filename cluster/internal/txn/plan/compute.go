package plan

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

// operand is a key of a command that runs on copies.
type operand struct {
	groups  *slot.Groups
	db      int
	key     []byte
	copied  bool // otherwise the command only asks whether it exists
	written bool
	grows   bool // it may receive data
	probe   int  // index of its first probe
}

// compute plans a command such as RENAME or ZUNIONSTORE: it copies the keys to a scratch store, runs the command there,
// and writes back the keys that have changed.
func (b *builder) compute(c Command, keys []command.KeyRef) {
	operands := b.operands(c, keys)
	for _, o := range operands {
		if o.grows {
			b.plan.Unit.Grows = append(b.plan.Unit.Grows, b.groups.Of(o.key))
		}
		if !o.copied {
			o.probe = b.probe(o.db, o.written, "EXISTS", o.key)
			continue
		}
		o.probe = b.probe(o.db, o.written, "DUMP", o.key)
		b.probe(o.db, o.written, "PEXPIRETIME", o.key)
		b.plan.Unit.Operands = append(b.plan.Unit.Operands, txn.Op{Call: txn.Call{DB: o.db, Argv: [][]byte{o.key}}, Slot: b.plan.Unit.Ops[o.probe].Slot})
	}
	b.planned(c, func(probed [][]byte) (writes []txn.Op, _ merge) {
		reply := b.scratch.use(func(s *scratch) (reply []byte) {
			writes, reply = b.evaluate(s, c, operands, probed)
			return reply
		})
		return writes, fixed(reply)
	})
}

func (b *builder) operands(c Command, keys []command.KeyRef) (all []*operand) {
	type name struct {
		db  int
		key string
	}
	seen := map[name]*operand{}
	for i, ref := range keys {
		db := c.DB
		if other, ok := (command.Selection{DB: db, Databases: b.scratch.databases}).Destination(c.Cmd, c.Argv); ok && i == len(keys)-1 {
			db = other
		}
		id := name{db, string(c.Argv[ref.Index])}
		if seen[id] == nil {
			seen[id] = &operand{groups: b.groups, db: db, key: c.Argv[ref.Index]}
			all = append(all, seen[id])
		}
		o := seen[id]
		o.copied = o.copied || !overwrites(c.Cmd, ref)
		o.written = o.written || c.Cmd.Flags&command.Write != 0 && ref.Access&command.RO == 0
		o.grows = o.grows || o.written && ref.Access&command.Delete == 0
	}
	return all
}

// overwrites reports whether a command is known to replace a key without reading its value.
func overwrites(cmd *command.Command, key command.KeyRef) bool {
	switch cmd.Group {
	case command.Generic, command.Set, command.SortedSet, command.Bitmap, command.Geo:
		return key.Access&command.OW != 0 || cmd.Dist.Has(dist.ReplacesFirstKey) && key.Index == 1
	}
	return false
}

// evaluate returns the writes and the reply of c.
func (b *builder) evaluate(s *scratch, c Command, operands []*operand, probed [][]byte) (writes []txn.Op, reply []byte) {
	before := make([]txn.Op, len(operands))
	for i, o := range operands {
		var failure []byte
		switch found := probed[o.probe]; {
		case isError(found):
			failure = found
		case o.copied && !IsNull(found):
			failure = s.do(o.db, restore(o, found, probed[o.probe+1]).Argv...)
		case !o.copied && number(found) > 0:
			failure = s.do(o.db, []byte("SET"), o.key, b.scratch.placeholder)
		}
		if isError(failure) {
			return nil, failure
		}
		if o.written {
			before[i] = s.rebuild(o)
		}
	}
	s.proto = b.proto
	reply = s.do(c.DB, c.Argv...)
	var size int64
	for i, o := range operands {
		if !o.written {
			continue
		}
		if after := s.rebuild(o); !slices.EqualFunc(before[i].Argv, after.Argv, bytes.Equal) {
			writes, size = append(writes, after), size+txn.Size([]txn.Call{after.Call})
		}
	}
	if size > b.maxBytes {
		return nil, errorReply(ErrTooLarge)
	}
	return writes, reply
}

// rebuild returns the write that gives the owner's key the state that it has in s.
func (s *scratch) rebuild(o *operand) txn.Op {
	dump := s.do(o.db, []byte("DUMP"), o.key)
	if IsNull(dump) {
		return newOp(o.groups, o.db, "DEL", o.key)
	}
	return restore(o, dump, s.do(o.db, []byte("PEXPIRETIME"), o.key))
}

// restore takes the replies to DUMP and PEXPIRETIME.
func restore(o *operand, dump, expireAt []byte) txn.Op {
	return newOp(o.groups, o.db, "RESTORE", o.key, strconv.AppendInt(nil, max(number(expireAt), 0), 10), bulk(dump), []byte("REPLACE"), []byte("ABSTTL"))
}
