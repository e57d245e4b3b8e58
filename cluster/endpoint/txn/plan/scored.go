package plan

import (
	"bytes"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// This file plans the commands that move members between sorted sets, as a removal and a ZADD. Like those of elements.go, they
// copy only what they move.

// scored is a member and its score, encoded for the client's protocol.
type scored struct {
	member []byte
	score  []byte
}

// moveScored plans ZMOVE and BZMOVE.
func (b *builder) moveScored(c Command) {
	null, valid := b.validate(c)
	if !valid {
		return
	}
	from, end, options := c.Argv[1], c.Argv[3], c.Argv[4:]
	query, count, pop := words("0", "0"), int64(1), "ZPOPMIN"
	switch {
	case c.Cmd.Flags&command.Blocking != 0:
		b.wait(c, 4, time.Second, from)
		options = options[1:]
	case command.Is(end, "BYSCORE"):
		query, options, count, pop = slices.Clone(options[:2]), options[2:], -1, ""
	}
	if len(options) > 0 {
		count, _ = value.ParseInt(options[1])
	}
	if pop == "" {
		query = append(append(query, words("BYSCORE", "LIMIT", "0")...), decimal(count))
	} else {
		query[1] = decimal(count - 1)
	}
	if command.Is(end, "MAX") {
		query, pop = append(query, words("REV")...), "ZPOPMAX"
	}
	b.probeBothSets(c)
	b.probe(c.DB, true, "ZRANGE", slices.Concat(c.Argv[1:2], query, words("WITHSCORES"))...)
	b.planScored(c, null, pop, func(probed [][]byte) (moved []scored) {
		for pair := range slices.Chunk(scalars(probed[0]), 2) {
			moved = append(moved, scored{bulk(pair[0]), pair[1]})
		}
		return moved
	})
}

// moveScoredMembers plans ZMOVEMEMBER.
func (b *builder) moveScoredMembers(c Command) {
	null, valid := b.validate(c)
	if !valid {
		return
	}
	var members [][]byte
	var condition []byte
	for rest := c.Argv[3:]; len(rest) > 0; {
		if command.Is(rest[0], "MEMBERS") {
			n, _ := value.ParseInt(rest[1])
			members, rest = rest[2:2+n], rest[2+n:]
		} else {
			condition, rest = rest[0], rest[1:]
		}
	}
	b.probeBothSets(c)
	b.probe(c.DB, true, "ZMSCORE", slices.Concat(c.Argv[1:2], members)...)
	if condition != nil {
		b.probe(c.DB, true, "ZMSCORE", slices.Concat(c.Argv[2:3], members)...)
	}
	b.planScored(c, null, "", func(probed [][]byte) (moved []scored) {
		source, destination, seen := scalars(probed[0]), scalars(probed[len(probed)-1]), map[string]bool{}
		for i, member := range members {
			allowed := condition == nil || IsNull(destination[i]) == command.Is(condition, "NX")
			if allowed && !IsNull(source[i]) && !seen[string(member)] {
				seen[string(member)] = true
				moved = append(moved, scored{member, source[i]})
			}
		}
		return moved
	})
}

func (b *builder) probeBothSets(c Command) {
	b.probe(c.DB, true, "ZCARD", c.Argv[1])
	b.probe(c.DB, true, "ZCARD", c.Argv[2])
}

// planScored completes the plan. choose gets the replies to the probes after those of probeBothSets. pop is the command that
// removes the chosen members by their number, or "" if ZREM has to name them.
func (b *builder) planScored(c Command, null []byte, pop string, choose func(probed [][]byte) []scored) {
	from, to := c.Argv[1], c.Argv[2]
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		if !isError(probed[0]) && number(probed[0]) == 0 {
			return nil, fixed(null)
		}
		if i := slices.IndexFunc(probed, isError); i >= 0 {
			return nil, fixed(probed[i])
		}
		if int64(len(probed[2])) > b.maxBytes {
			return nil, fixed(errorReply(ErrTooLarge))
		}
		moved := choose(probed[2:])
		if len(moved) == 0 {
			return nil, fixed(null)
		}
		removal, addition, reply := b.newOp(c.DB, "ZREM", from), b.newOp(c.DB, "ZADD", to), header('*', len(moved))
		for _, m := range moved {
			removal.Argv = append(removal.Argv, m.member)
			addition.Argv = append(addition.Argv, scoreText(m.score), m.member)
			reply = append(append(reply, "*2\r\n"...), header('$', len(m.member))...)
			reply = append(append(append(reply, m.member...), "\r\n"...), m.score...)
		}
		if pop != "" {
			removal = b.newOp(c.DB, pop, from, decimal(int64(len(moved))))
		}
		return []txn.Op{removal, receiving(addition)}, fixed(reply)
	})
}

func words(texts ...string) (all [][]byte) {
	for _, text := range texts {
		all = append(all, []byte(text))
	}
	return all
}

// scalars returns the encoded values in a reply of nested arrays, in order.
func scalars(reply []byte) (all [][]byte) {
	for len(reply) > 0 {
		if reply[0] == '*' {
			_, reply = cutHeader(reply)
			continue
		}
		var first []byte
		first, reply = cutValue(reply)
		all = append(all, first)
	}
	return all
}

// scoreText returns the digits of a score, which is a string in RESP2 and a double in RESP3.
func scoreText(encoded []byte) []byte {
	if encoded[0] == '$' {
		return bulk(encoded)
	}
	return bytes.TrimSpace(encoded[1:])
}
