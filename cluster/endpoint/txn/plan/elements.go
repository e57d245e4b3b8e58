package plan

import (
	"math"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// This file plans the commands that take or move elements. They copy no collection, so the size limit applies only
// to the elements that they move.

// wait makes the plan block for keys. REQUIRES: the timeout, in the given unit, is valid.
func (b *builder) wait(c Command, timeoutAt int, unit time.Duration, keys ...[]byte) {
	timeout, _ := value.ParseScore(c.Argv[timeoutAt])
	b.plan.Wait = &Wait{Keys: keys, Again: c, timeoutAt: timeoutAt}
	if ns := math.Ceil(timeout * float64(unit)); ns < math.MaxInt64/2 {
		b.plan.Wait.Timeout = time.Duration(ns)
	}
}

func names(c Command, keys []command.KeyRef) (all [][]byte) {
	for _, key := range keys {
		all = append(all, c.Argv[key.Index])
	}
	return all
}

// pop runs the command on the first key that exists.
func (b *builder) pop(c Command, keys []command.KeyRef) {
	null, valid := b.validate(c)
	if !valid {
		return
	}
	before, after := slices.Clone(c.Argv[:keys[0].Index]), afterKeys(c, keys)
	timeoutAt := len(c.Argv) - 1
	if c.Cmd.Keys[0].Find == command.FindKeyNum {
		before[len(before)-1], timeoutAt = one, 1
	}
	if c.Cmd.Flags&command.Blocking != 0 {
		b.wait(c, timeoutAt, time.Second, names(c, keys)...)
	}
	for _, key := range keys {
		b.probe(c.DB, true, "EXISTS", c.Argv[key.Index])
	}
	b.planned(c, func(exists [][]byte) ([]txn.Op, merge) {
		i := slices.IndexFunc(exists, func(reply []byte) bool { return number(reply) > 0 })
		if i < 0 {
			return nil, fixed(null)
		}
		argv := slices.Concat(before, names(c, keys[i:i+1]), after)
		return []txn.Op{{Call: txn.Call{DB: c.DB, Argv: argv}, Slot: c.slot(keys[i]), Write: true}}, pick(0)
	})
}

// moveElement turns LMOVE and its variants into a pop, and a push of the element that the pop will return.
func (b *builder) moveElement(c Command) {
	null, valid := b.validate(c)
	if !valid {
		return
	}
	from, to := c.Argv[1], c.Argv[2]
	index, pop, push := "-1", "RPOP", "LPUSH"
	if len(c.Argv) > 4 { // the call names the ends
		if command.Is(c.Argv[3], "LEFT") {
			index, pop = "0", "LPOP"
		}
		if command.Is(c.Argv[4], "RIGHT") {
			push = "RPUSH"
		}
	}
	if c.Cmd.Flags&command.Blocking != 0 {
		b.wait(c, len(c.Argv)-1, time.Second, from)
	}
	b.probe(c.DB, true, "LINDEX", from, []byte(index))
	b.probe(c.DB, true, "LLEN", to)
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		switch element, target := probed[0], probed[1]; {
		case IsNull(element):
			return nil, fixed(null)
		case isError(element):
			return nil, fixed(element)
		case isError(target):
			return nil, fixed(target)
		case number(element) > b.maxBytes:
			return nil, fixed(errorReply(ErrTooLarge))
		default:
			return []txn.Op{b.newOp(c.DB, pop, from), receiving(b.newOp(c.DB, push, to, bulk(element)))}, fixed(element)
		}
	})
}

// moveElements turns LMOVEM and BLMOVEM into a pop and a push. It runs the command on a copy of the source's end to find the order.
func (b *builder) moveElements(c Command) {
	if _, valid := b.validate(c); !valid {
		return
	}
	from, to, options := c.Argv[1], c.Argv[2], c.Argv[5:]
	if c.Cmd.Flags&command.Blocking != 0 {
		b.wait(c, 5, time.Second, from)
		options = options[1:]
	}
	count := int64(1)
	if len(options) > 0 {
		count, _ = value.ParseInt(options[1])
	}
	pop, first, last := "RPOP", -count, int64(-1)
	if command.Is(c.Argv[3], "LEFT") {
		pop, first, last = "LPOP", 0, count-1
	}
	b.probe(c.DB, true, "LRANGE", from, decimal(first), decimal(last))
	b.probe(c.DB, true, "LLEN", to)
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		end, target := probed[0], probed[1]
		if isError(end) {
			return nil, fixed(end)
		} else if int64(len(end)) > b.maxBytes {
			return nil, fixed(errorReply(ErrTooLarge))
		}
		reply := b.simulate(c, b.newOp(c.DB, "RPUSH", slices.Insert(bulks(end), 0, from)...))
		if IsNull(reply) || isError(reply) {
			return nil, fixed(reply)
		} else if isError(target) {
			return nil, fixed(target)
		}
		push, moved := "RPUSH", bulks(reply)
		if command.Is(c.Argv[4], "LEFT") {
			push = "LPUSH"
			slices.Reverse(moved)
		}
		return []txn.Op{b.newOp(c.DB, pop, from, decimal(number(reply))), receiving(b.newOp(c.DB, push, slices.Insert(moved, 0, to)...))}, fixed(reply)
	})
}

func (b *builder) moveMember(c Command) {
	from, to, member := c.Argv[1], c.Argv[2], c.Argv[3]
	b.plan.Unit.Grows = []slot.Slot{b.request.Groups.Of(to)}
	b.probe(c.DB, true, "SCARD", from)
	b.probe(c.DB, true, "SCARD", to)
	b.probe(c.DB, true, "SISMEMBER", from, member)
	membersExpire := b.request.level() >= feature.Release012
	if membersExpire {
		b.probe(c.DB, true, "SPEXPIRETIME", from, wordMembers, decimal(1), member)
		b.probe(c.DB, true, "SPEXPIRETIME", to, wordMembers, decimal(1), member)
	}
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		switch source, target, isMember := probed[0], probed[1], probed[2]; {
		case isError(source), number(source) == 0:
			return nil, fixed(source)
		case isError(target):
			return nil, fixed(target)
		case number(isMember) == 0:
			return nil, fixed(isMember)
		default:
			add := b.newOp(c.DB, "SADD", to, member)
			if membersExpire && memberTime(probed[3]) > 0 {
				add = b.newOp(c.DB, "SADDEX", to, []byte("PXAT"), decimal(memberTime(probed[3])), wordMembers, decimal(1), member)
			} else if membersExpire && memberTime(probed[4]) > 0 {
				add = b.newOp(c.DB, "SADDEX", to, wordMembers, decimal(1), member)
			}
			return []txn.Op{b.newOp(c.DB, "SREM", from, member), receiving(add)}, fixed(isMember)
		}
	})
}

var wordMembers = []byte("MEMBERS")

// memberTime reads the reply to SPEXPIRETIME for one member.
func memberTime(reply []byte) int64 {
	_, times := cutHeader(reply)
	return number(times)
}
