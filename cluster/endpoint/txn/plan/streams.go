package plan

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// oneStream restricts XREAD or XREADGROUP to the key at index at.
func (b *builder) oneStream(c Command, keys []command.KeyRef, at int) [][]byte {
	keyword, limit := keys[0].Index-1, streamOptionsOf(c, keys).sizeLimit(readFactor*b.maxBytes, len(keys))
	return slices.Concat(c.Argv[:keyword], limit, [][]byte{c.Argv[keyword], c.Argv[at], c.Argv[at+len(keys)]})
}

func (b *builder) mergeStreams(replies [][]byte) []byte {
	switch {
	case !slices.ContainsFunc(replies, func(reply []byte) bool { return !IsNull(reply) }):
		return replies[0]
	case b.proto >= resp.RESP3:
		return concat('%', replies)
	}
	return concat('*', replies)
}

func (b *builder) readStreams(c Command, keys []command.KeyRef) {
	o := streamOptionsOf(c, keys)
	if c.Cmd.Dist.Split == dist.ReadGroup {
		b.readGroup(c, keys, o)
	} else {
		b.plan.Reply = b.split(c, keys)
	}
	if o.timeoutAt == 0 || len(b.plan.Unit.Ops) == 0 {
		return
	}
	b.wait(c, o.timeoutAt, time.Millisecond, names(c, keys)...)
	// "$" means the last entry at the first attempt.
	last := map[int]int{} // from the index of an id to that of a reply
	for _, key := range keys {
		if idAt := key.Index + len(keys); string(c.Argv[idAt]) == "$" {
			last[idAt] = b.probe(c.DB, false, "XREVRANGE", c.Argv[key.Index], []byte("+"), []byte("-"), []byte("COUNT"), one)
		}
	}
	reply, again := b.plan.Reply, &b.plan.Wait.Again
	b.plan.Reply = func(replies [][]byte) []byte {
		again.Argv = slices.Clone(c.Argv)
		for idAt, i := range last {
			again.Argv[idAt] = []byte("0-0")
			if n, entry := cutHeader(replies[i]); n > 0 {
				_, id := cutHeader(entry)
				again.Argv[idAt] = bulk(id)
			}
		}
		return reply(replies)
	}
}

// readGroup checks every stream first, so that no stream delivers entries to a command that fails.
func (b *builder) readGroup(c Command, keys []command.KeyRef, o streamOptions) {
	group := c.Argv[o.groupAt]
	var setup, reads []txn.Op
	for _, key := range keys {
		create := [][]byte{[]byte("XGROUP"), []byte("CREATE"), c.Argv[key.Index], group, []byte("$"), []byte("MKSTREAM")}
		setup = append(setup, txn.Op{Call: txn.Call{DB: c.DB, Argv: create}})
	}
	if _, valid := b.validate(c, setup...); !valid {
		return
	}
	for _, key := range keys {
		op := txn.Op{Call: txn.Call{DB: c.DB, Argv: b.oneStream(c, keys, key.Index)}, Slot: c.slot(key), Write: true}
		reads = append(reads, op)
		if o.limited() {
			op.Argv = append([][]byte{[]byte("XPEEKGROUP")}, op.Argv[1:]...)
			b.plan.Unit.Ops = append(b.plan.Unit.Ops, op)
		} else {
			b.probe(c.DB, true, "XPENDING", c.Argv[key.Index], group, []byte("-"), []byte("+"), []byte("0"))
		}
	}
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		writes := reads
		switch i := slices.IndexFunc(probed, isError); {
		case i >= 0 && o.limited():
			return nil, fixed(probed[i])
		case i >= 0:
			return reads[i : i+1], pick(0) // it fails with the text that XREADGROUP has
		case o.limited():
			writes = o.withCounts(reads, probed)
		}
		return writes, func(replies [][]byte) []byte {
			if slices.ContainsFunc(replies, func(reply []byte) bool { return reply == nil }) {
				return nil
			}
			// A stream can still refuse a new consumer for lack of memory. The entries of the others must be delivered.
			delivered := slices.DeleteFunc(slices.Clone(replies), func(reply []byte) bool { return isError(reply) || IsNull(reply) })
			if len(delivered) > 0 {
				return b.mergeStreams(delivered)
			}
			return replies[max(slices.IndexFunc(replies, isError), 0)]
		}
	})
}
