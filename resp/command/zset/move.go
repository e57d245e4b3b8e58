package zset

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errMemberCount    resp.Error = "ERR Number of members must be a positive integer"
	errMembersTooFew  resp.Error = "ERR The `num-members` parameter must match the number of arguments"
	errMembersMissing resp.Error = "ERR Mandatory argument MEMBERS is missing"

	// membersPerEffect bounds a journaled ZADD or ZREM.
	membersPerEffect = 1000
)

// move is a parsed ZMOVE, BZMOVE or ZMOVEMEMBER.
type move struct {
	// ZMOVE and BZMOVE take up to count members from one end of the source, or from the low end of a range.
	count   int64
	highest bool
	scores  bounds // by is byScore if there is a range

	// ZMOVEMEMBER takes those of members that the destination lacks (nx) or has (xx), or all of them.
	members [][]byte
	nx, xx  bool
}

func (f family) zmove(c *command.Ctx) {
	m, countAt := move{count: 1}, 4
	var ok bool
	switch {
	case !command.Is(c.Argv[3], "BYSCORE"):
		ok = m.parseEnd(c)
	case len(c.Argv) < 6:
		c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
	default:
		m.count, countAt = math.MaxInt64, 6
		ok = m.scores.parse(c, byScore, 4, 5)
	}
	if ok && m.parseCount(c, c.Argv[countAt:]) && !f.move(c, &m) {
		c.Out.NullArray()
	}
}

func (f family) bzmove(c *command.Ctx) {
	m := move{count: 1}
	if !m.parseEnd(c) {
		return
	}
	timeoutMs, ok := c.TimeoutSeconds(4)
	switch {
	case !ok || !m.parseCount(c, c.Argv[5:]) || f.move(c, &m):
	case bytes.Equal(c.Argv[1], c.Argv[2]): // nothing could ever move
		c.Out.NullArray()
	default:
		c.WaitFor(c.Argv[1:2], value.ZSet, timeoutMs, (*resp.Writer).NullArray)
	}
}

func (f family) zmovemember(c *command.Ctx) {
	var m move
	if m.parseMembers(c) && !f.move(c, &m) {
		c.Out.NullArray()
	}
}

// parseEnd reads MIN or MAX. Like the other parse methods, it replies with any error.
func (m *move) parseEnd(c *command.Ctx) bool {
	m.highest = command.Is(c.Argv[3], "MAX")
	if !m.highest && !command.Is(c.Argv[3], "MIN") {
		c.Fail(resp.ErrSyntax)
		return false
	}
	return true
}

func (m *move) parseCount(c *command.Ctx, options [][]byte) bool {
	if len(options) == 0 {
		return true
	}
	if len(options) != 2 || !command.Is(options[0], "COUNT") {
		c.Fail(resp.ErrSyntax)
		return false
	}
	count, ok := value.ParseInt(options[1])
	if !ok || count < 1 {
		c.Fail(resp.ErrCountPositive)
		return false
	}
	m.count = count
	return true
}

func (m *move) parseMembers(c *command.Ctx) bool {
	var err resp.Error
	for rest := c.Argv[3:]; len(rest) > 0 && err == ""; rest = rest[1:] {
		switch word := rest[0]; {
		case !m.nx && command.Is(word, "NX"):
			m.nx = true
		case !m.xx && command.Is(word, "XX"):
			m.xx = true
		case m.members != nil || len(rest) < 2 || !command.Is(word, "MEMBERS"):
			err = resp.ErrSyntax
		default:
			switch n, ok := value.ParseInt(rest[1]); {
			case !ok || n < 1:
				err = errMemberCount
			case n > int64(len(rest)-2):
				err = errMembersTooFew
			default:
				m.members, rest = rest[2:2+n], rest[1+n:]
			}
		}
	}
	switch {
	case err != "":
		c.Fail(err)
	case m.members == nil:
		c.Fail(errMembersMissing)
	case m.nx && m.xx:
		c.Fail(errNXAndXX)
	default:
		return true
	}
	return false
}

// move reports false, without a reply, if the source does not exist. The journal gets ZADD and a removal, which every release
// can apply, and which a standby can send to different shards.
func (f family) move(c *command.Ctx, m *move) (done bool) {
	from, to := c.Argv[1], c.Argv[2]
	src, ok := open(c, from)
	if !ok || !src.found {
		return !ok
	}
	dst, ok := open(c, to)
	if !ok {
		return true
	}
	if !dst.found {
		src, _ = open(c, from) // deleting an expired destination invalidates it
	}
	moved, first := newResult(), 0
	defer moved.release()
	switch {
	case bytes.Equal(from, to):
	case m.members != nil:
		m.copyNamed(moved, &src.z, &dst)
	default:
		first = m.copyRange(moved, &src.z)
	}
	if moved.len() == 0 {
		c.Out.NullArray()
		return true
	}
	changed := f.addMoved(&dst, moved)
	if !dst.found {
		c.Created(to)
	}
	src, _ = open(c, from) // the addition has invalidated it
	m.remove(&src, moved, first)
	if changed {
		c.Notify(command.EventZSet, "zadd", to)
	}

	c.Out.Array(moved.len())
	for i, e := range moved.entries {
		c.Out.Array(2)
		c.Out.Bulk(moved.member(i))
		c.Out.Double(e.score)
	}
	return true
}

func (m *move) copyNamed(moved *result, src *value.SortedSet, dst *edit) {
	moved.reserve(min(len(m.members), src.Len()))
	for _, member := range m.members {
		score, found := src.Score(member)
		if found && (!m.nx && !m.xx || m.xx == (dst.found && dst.z.Has(member))) {
			moved.upsert(member, score, lowest) // a member that is named twice moves once
		}
	}
}

// copyRange returns the lowest rank of the members that it has copied.
func (m *move) copyRange(moved *result, src *value.SortedSet) (first int) {
	from, to := 0, src.Len()
	if m.scores.by == byScore {
		from, to = m.scores.ranks(src)
	}
	n, start := int(min(m.count, int64(to-from))), from
	if m.highest {
		from, start = to-n, to-1
	}
	it := src.From(start, m.highest)
	for ; n > 0 && it.Next(); n-- {
		moved.add(it.Member(), it.Score())
	}
	return from
}

// remove takes the moved members out of the source. first is the result of copyRange.
func (m *move) remove(src *edit, moved *result, first int) {
	src.begin()
	if m.members == nil {
		src.z.RemoveRange(first, first+moved.len())
	} else {
		for i := range moved.entries {
			src.z.Remove(moved.member(i))
		}
	}
	if m.members == nil && m.scores.by != byScore {
		src.finish(true, popEvent(m.highest))
		src.c.PropagateAs(popWord(m.highest), src.key, strconv.AppendInt(nil, int64(moved.len()), 10))
		return
	}
	src.finish(true, "zrem")
	for part := range slices.Chunk(moved.entries, membersPerEffect) {
		zrem := append(make([][]byte, 0, 2+len(part)), wordRem, src.key)
		for _, e := range part {
			zrem = append(zrem, moved.names[e.from:e.to])
		}
		src.c.PropagateAs(zrem...)
	}
}

// addMoved adds the moved members in the same steps as the journaled commands, so that a replica gets the same
// encoding. That matters because a listpack does not keep the sign of zero.
func (f family) addMoved(dst *edit, moved *result) (changed bool) {
	l := f.Limits()
	dst.expect(min(moved.len(), membersPerEffect), len(moved.member(0)), l)
	for part := range slices.Chunk(moved.entries, membersPerEffect) {
		zadd, scores := append(make([][]byte, 0, 2+2*len(part)), wordAdd, dst.key), make([]byte, 0, 24*len(part))
		for _, e := range part {
			member, start := moved.names[e.from:e.to], len(scores)
			if place := dst.z.Lookup(member); !place.Found || place.Score != e.score {
				dst.begin()
				dst.z.PutAt(place, member, e.score, l)
				changed = true
			}
			scores = resp.AppendDouble(scores, e.score)
			zadd = append(zadd, scores[start:], member)
		}
		dst.c.PropagateAs(zadd...)
	}
	dst.end()
	return changed
}
