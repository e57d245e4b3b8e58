package zset

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errWeight        resp.Error = "ERR weight value is not a float"
	errLimitNegative resp.Error = "ERR LIMIT can't be negative"
)

// source is one input of a combination: a sorted set, or a set whose members all count as 1.
type source struct {
	z      value.SortedSet
	set    value.SetView
	isZSet bool
	ones   bool // its members count as 1, whatever their scores
	weight float64
}

func (s *source) len() int {
	if s.isZSet {
		return s.z.Len()
	}
	return s.set.Len()
}

func (s *source) score(member []byte) (float64, bool) {
	if !s.isZSet {
		return 1, s.set.Has(member)
	}
	if s.ones {
		return 1, s.z.Has(member)
	}
	return s.z.Score(member)
}

func (s *source) has(member []byte) bool {
	if s.isZSet {
		return s.z.Has(member)
	}
	return s.set.Has(member)
}

// each visits the members until fn returns false. fn gets the score times the weight.
func (s *source) each(fn func(member []byte, score float64) bool) {
	if !s.isZSet {
		s.set.Each(func(m []byte) bool { return fn(m, weighted(1, s.weight)) })
		return
	}
	it := s.z.From(0, false)
	for it.Next() {
		score := 1.0
		if !s.ones {
			score = it.Score()
		}
		if !fn(it.Member(), weighted(score, s.weight)) {
			return
		}
	}
}

// weighted is score × weight, where 0 × ∞ counts as 0.
func weighted(score, weight float64) float64 {
	if p := float64(score * weight); !math.IsNaN(p) {
		return p
	}
	return 0
}

// aggregation joins the scores that a member has in several inputs.
type aggregation func(a, b float64) float64

func sum(a, b float64) float64 {
	if s := a + b; !math.IsNaN(s) {
		return s
	}
	return 0 // ∞ and -∞
}

func lowest(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func highest(a, b float64) float64 {
	if b > a {
		return b
	}
	return a
}

// combination is a call of the commands that take several sets.
type combination struct {
	sources    []source // an absent key is a source without members
	join       aggregation
	withScores bool
	limit      int64 // 0: none
}

// wants says which words a command takes behind its keys.
type wants struct{ weights, scores, limit bool }

// parse reads "numkeys key..." from argv[at] on and the words behind. It reports false when it
// answered an error.
func (co *combination) parse(c *command.Ctx, at int, w wants) bool {
	n, ok := c.Int(at)
	if !ok {
		return false
	}
	if n < 1 {
		c.Fail(resp.Error("ERR at least 1 input key is needed for '" + c.Cmd.LowerName() + "' command"))
		return false
	}
	if n > int64(len(c.Argv)-at-1) {
		c.Fail(resp.ErrSyntax)
		return false
	}
	co.join = sum
	co.sources = make([]source, n)
	// An expired key is deleted when it is met, and nothing may change once the first is read.
	for _, key := range c.Argv[at+1 : at+1+int(n)] {
		c.Txn.ExpireAllFields(key)
	}
	for i := range co.sources {
		s := &co.sources[i]
		s.weight = 1
		e, found := c.Read(c.Argv[at+1+i])
		switch {
		case !found:
		case e.Type() == value.ZSet:
			s.z, s.isZSet = value.ZSetOf(e.Payload(), e.Object()), true
		case e.Type() == value.Set:
			s.set = c.Set(e)
		default:
			c.Fail(resp.ErrWrongType)
			return false
		}
	}
	for i := at + 1 + int(n); i < len(c.Argv); i++ {
		left := int64(len(c.Argv) - i - 1)
		switch word := c.Argv[i]; {
		case w.weights && left >= n && command.Is(word, "WEIGHTS"):
			for k := range co.sources {
				i++
				if co.sources[k].weight, ok = value.ParseScore(c.Argv[i]); !ok {
					c.Fail(errWeight)
					return false
				}
			}
		case w.weights && left >= 1 && command.Is(word, "AGGREGATE"):
			i++
			switch how := c.Argv[i]; {
			case command.Is(how, "SUM"):
				co.join = sum
			case command.Is(how, "MIN"):
				co.join = lowest
			case command.Is(how, "MAX"):
				co.join = highest
			case command.Is(how, "COUNT"):
				co.join = sum
				for k := range co.sources {
					co.sources[k].ones = true
				}
			default:
				c.Fail(resp.ErrSyntax)
				return false
			}
		case w.scores && command.Is(word, "WITHSCORES"):
			co.withScores = true
		case w.limit && left >= 1 && command.Is(word, "LIMIT"):
			i++
			if co.limit, ok = value.ParseInt(c.Argv[i]); !ok || co.limit < 0 {
				c.Fail(errLimitNegative)
				return false
			}
		default:
			c.Fail(resp.ErrSyntax)
			return false
		}
	}
	return true
}

// bySize puts small inputs first, as Redis does: the order in which scores are added up shows
// in their last digits.
func (co *combination) bySize() {
	slices.SortStableFunc(co.sources, func(a, b source) int { return a.len() - b.len() })
}

func (co *combination) union(out *result) {
	co.bySize()
	largest := co.sources[len(co.sources)-1].len()
	out.reserve(largest + largest/2)
	for i := range co.sources {
		co.sources[i].each(func(member []byte, score float64) bool {
			out.upsert(member, score, co.join)
			return true
		})
	}
}

func (co *combination) inter(out *result) {
	co.eachCommon(func(member []byte, score float64) bool {
		out.add(member, score)
		return true
	})
}

// eachCommon visits the members that all inputs have until fn returns false.
func (co *combination) eachCommon(fn func(member []byte, score float64) bool) {
	co.bySize()
	var second value.ZSetProbe
	probed := co.probeSecond(&second)
	co.sources[0].each(func(member []byte, score float64) bool {
		for i := range co.sources[1:] {
			s := &co.sources[1+i]
			other, there := 1.0, false
			switch {
			case i > 0 || !probed:
				other, there = s.score(member)
			case s.ones:
				there = second.Has(member)
			default:
				other, there = second.Score(member)
			}
			if !there {
				return true
			}
			score = co.join(score, float64(other*s.weight))
		}
		return fn(member, score)
	})
}

// probeSecond prepares p for looking up the members of the first input in the second, and reports whether to use it.
func (co *combination) probeSecond(p *value.ZSetProbe) bool {
	return len(co.sources) > 1 && co.sources[1].isZSet && p.Init(&co.sources[1].z, co.sources[0].len())
}

// diff either looks each member of the first input up in the others, or removes the others' members from a copy, whichever
// takes fewer steps.
func (co *combination) diff(out *result) {
	first, others := &co.sources[0], co.sources[1:]
	total := 0
	for i := range co.sources {
		total += co.sources[i].len()
	}
	if first.len()*len(others)/4 <= total {
		var second value.ZSetProbe
		probed := co.probeSecond(&second)
		if probed {
			others = others[1:]
		}
		first.each(func(member []byte, score float64) bool {
			if probed && second.Has(member) {
				return true
			}
			for i := range others {
				if others[i].has(member) {
					return true
				}
			}
			out.add(member, score)
			return true
		})
		return
	}
	out.reserve(first.len())
	first.each(func(member []byte, score float64) bool {
		out.upsert(member, score, co.join)
		return true
	})
	for i := range others {
		others[i].each(func(member []byte, _ float64) bool {
			out.remove(member)
			return out.len() > 0
		})
	}
}

var (
	reading = wants{weights: true, scores: true}
	storing = wants{weights: true}
)

func (f family) zunion(c *command.Ctx) { answer(c, reading, (*combination).union) }
func (f family) zinter(c *command.Ctx) { answer(c, reading, (*combination).inter) }
func (f family) zdiff(c *command.Ctx)  { answer(c, wants{scores: true}, (*combination).diff) }

func answer(c *command.Ctx, w wants, combine func(*combination, *result)) {
	var co combination
	if !co.parse(c, 1, w) {
		return
	}
	out := newResult()
	defer out.release()
	combine(&co, out)
	out.reply(c, co.withScores)
}

func (f family) zunionstore(c *command.Ctx) {
	f.store(c, storing, "zunionstore", (*combination).union)
}
func (f family) zinterstore(c *command.Ctx) {
	f.store(c, storing, "zinterstore", (*combination).inter)
}
func (f family) zdiffstore(c *command.Ctx) { f.store(c, wants{}, "zdiffstore", (*combination).diff) }

func (f family) store(c *command.Ctx, w wants, event string, combine func(*combination, *result)) {
	var co combination
	if !co.parse(c, 2, w) {
		return
	}
	members := newResult()
	defer members.release()
	combine(&co, members)
	out := members.build(c.Scratch, f.Limits())
	if co.sources[0].ones {
		c.PropagateZSet(c.Argv[1], &out) // AGGREGATE COUNT is of Redis 8.8
	}
	c.StoreZSet(c.Argv[1], &out, event)
}

func (f family) zintercard(c *command.Ctx) {
	var co combination
	if !co.parse(c, 1, wants{limit: true}) {
		return
	}
	c.Out.Int(co.countCommon())
}

// countCommon counts the members that all inputs have, up to the limit.
func (co *combination) countCommon() (n int64) {
	co.bySize()
	if s := co.sources; len(s) > 1 && s[0].z.Large() != nil && s[1].z.Large() != nil {
		s[0].z.Large().EachCommon(s[1].z.Large(), func(member []byte) bool {
			for i := 2; i < len(s); i++ {
				if !s[i].has(member) {
					return true
				}
			}
			n++
			return n != co.limit
		})
		return n
	}
	for i := range co.sources {
		co.sources[i].ones = true // skips parsing the scores
	}
	co.eachCommon(func([]byte, float64) bool {
		n++
		return n != co.limit
	})
	return n
}
