package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

var (
	one     = []byte("1")
	replyOK = []byte("+OK\r\n")
)

// split adds one call for each key of a command that splits by key. It returns nil for any other command.
func (b *builder) split(c Command, keys []command.KeyRef) merge {
	first := len(b.plan.Unit.Ops)
	each := func(part func(at int) [][]byte) {
		b.reserve(len(keys))
		for _, key := range keys {
			b.run(c, c.slot(key), part(key.Index))
		}
	}
	parts := func(merge merge) merge {
		return func(replies [][]byte) []byte {
			replies = replies[first : first+len(keys)]
			if i := slices.IndexFunc(replies, isError); i >= 0 {
				return replies[i]
			}
			if slices.ContainsFunc(replies, func(reply []byte) bool { return reply == nil }) {
				return nil
			}
			return merge(replies)
		}
	}
	name := c.Argv[0]
	switch c.Cmd.Dist.Split {
	case dist.ConcatByKey:
		each(func(at int) [][]byte { return append([][]byte{name, c.Argv[at]}, afterKeys(c, keys)...) })
		return parts(func(replies [][]byte) []byte { return concat('*', replies) })
	case dist.ConcatByItem:
		const itemWords = 3
		if len(c.Argv)%itemWords != 1 {
			return fixed(errorReply(resp.ErrWrongArgs(c.Cmd.LowerName())))
		}
		each(func(at int) [][]byte { return append([][]byte{name}, c.Argv[at:at+itemWords]...) })
		return parts(func(replies [][]byte) []byte { return concat('*', replies) })
	case dist.SumByKey:
		each(func(at int) [][]byte { return [][]byte{name, c.Argv[at]} })
		return parts(sum)
	case dist.SetByKey:
		if len(c.Argv)%2 == 0 {
			return fixed(errorReply(resp.ErrWrongArgs(c.Cmd.LowerName())))
		}
		b.reserve(len(keys))
		u, words := &b.plan.Unit, make([][3][]byte, 2*len(keys))
		for i, key := range keys {
			at, call, check := c.slot(key), &words[2*i], &words[2*i+1] // a permission does not depend on the value
			*call, *check = [3][]byte{name, c.Argv[key.Index], c.Argv[key.Index+1]}, [3][]byte{name, c.Argv[key.Index]}
			u.Ops = append(u.Ops, txn.Op{Call: txn.Call{DB: c.DB, Argv: call[:]}, Slot: at, Write: true})
			u.Checks = append(u.Checks, txn.Op{Call: txn.Call{DB: c.DB, Argv: check[:]}, Slot: at, Joins: !b.request.Multi})
		}
		return fixed(replyOK)
	case dist.SetWithOptions:
		options, ok := msetexOptions(c, keys)
		if !ok || slices.ContainsFunc(options, isCondition) {
			return nil
		}
		each(func(at int) [][]byte { return append([][]byte{name, one, c.Argv[at], c.Argv[at+1]}, options...) })
		return parts(pick(0))
	case dist.ReadStreams:
		if reply, valid := b.validate(c); !valid {
			return fixed(reply)
		}
		each(func(at int) [][]byte { return b.oneStream(c, keys, at) })
		return parts(func(replies [][]byte) []byte {
			if o := streamOptionsOf(c, keys); o.limited() {
				replies, _ = o.truncate(replies)
			}
			return b.mergeStreams(replies)
		})
	}
	return nil
}

// reserve makes room for n calls of run.
func (b *builder) reserve(n int) {
	u := &b.plan.Unit
	u.Ops, u.Checks = slices.Grow(u.Ops, n), slices.Grow(u.Checks, n)
}

func afterKeys(c Command, keys []command.KeyRef) [][]byte { return c.Argv[keys[len(keys)-1].Index+1:] }

// wordBytes is the memory that an argument takes besides its text.
const wordBytes = 24

// repeatedBytes returns the size of the copies of c's options that splitting it by key makes.
func repeatedBytes(c Command) int64 {
	how := c.Cmd.Dist.Split
	if how == 0 || how == dist.SetByKey || how == dist.SumByKey {
		return 0
	}
	keys := keysOf(c)
	if len(keys) == 0 {
		return 0
	}
	var options [][]byte
	switch how {
	case dist.ConcatByKey:
		options = afterKeys(c, keys)
	case dist.SetWithOptions:
		options, _ = msetexOptions(c, keys)
	case dist.ReadStreams, dist.ReadGroup:
		options = c.Argv[:keys[0].Index]
	}
	if len(options) == 0 {
		return 0
	}
	return int64(len(keys)-1) * (txn.Size([]txn.Call{{Argv: options}}) + int64(len(options))*wordBytes)
}

// concat joins the elements of aggregates.
func concat(kind byte, replies [][]byte) []byte {
	var total int64
	for _, reply := range replies {
		total += max(number(reply), 0)
	}
	out := header(kind, int(total))
	for _, reply := range replies {
		_, elements := cutHeader(reply)
		out = append(out, elements...)
	}
	return out
}

func sum(replies [][]byte) []byte {
	var total int64
	for _, reply := range replies {
		total += number(reply)
	}
	return header(':', int(total))
}

func msetexOptions(c Command, keys []command.KeyRef) (options [][]byte, ok bool) {
	end := 2 + 2*len(keys)
	return c.Argv[min(end, len(c.Argv)):], end <= len(c.Argv)
}

func isCondition(word []byte) bool { return command.Is(word, "NX") || command.Is(word, "XX") }

// setIf plans MSETNX, and MSETEX with NX or XX.
func (b *builder) setIf(c Command, keys []command.KeyRef) {
	var options [][]byte
	sample, complete := c, len(c.Argv)%2 == 1
	if c.Cmd.Dist.Split == dist.SetWithOptions {
		options, complete = msetexOptions(c, keys)
		if complete {
			sample.Argv = append([][]byte{c.Argv[0], one, one, one}, options...)
		}
	} else if complete {
		sample.Argv = [][]byte{c.Argv[0], one, one}
	}
	if _, valid := b.validate(sample); !valid {
		return
	}
	mustExist := slices.ContainsFunc(options, func(word []byte) bool { return command.Is(word, "XX") })
	options = slices.DeleteFunc(slices.Clone(options), isCondition)
	var writes []txn.Op
	for _, key := range keys {
		b.probe(c.DB, true, "EXISTS", c.Argv[key.Index])
		writes = append(writes, b.newOp(c.DB, "SET", append([][]byte{c.Argv[key.Index], c.Argv[key.Index+1]}, options...)...))
	}
	b.planned(c, func(exists [][]byte) ([]txn.Op, merge) {
		if slices.ContainsFunc(exists, func(reply []byte) bool { return number(reply) > 0 != mustExist }) {
			return nil, fixed(header(':', 0))
		}
		return writes, fixed(header(':', 1))
	})
}
