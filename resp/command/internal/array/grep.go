package array

import (
	"bytes"
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/value"
)

const (
	maxPredicates  = 250
	maxRegexpBytes = 2048
	// The allowance for an element, and for each of its bytes.
	stepsPerElement, stepsPerByte = 256, 16

	errPredicates   resp.Error = "ERR too many predicates, maximum is 250"
	errRegexpLength resp.Error = "ERR regular expression is too long, maximum is 2048 bytes"
)

type predicateKind int

const (
	exactPredicate predicateKind = iota
	substringPredicate
	globPredicate
	regexpPredicate
)

// predicateNames is indexed by predicateKind.
var predicateNames = []string{"exact", "match", "glob", "re"}

type predicate struct {
	kind    predicateKind
	operand []byte
	regexp  *automaton
	cost    *globCost // of a glob pattern
}

// search is the predicates and options of ARGREP.
type search struct {
	predicates              []predicate
	all, noCase, withValues bool
	limit                   int64

	budget  work.Budget
	lowered []byte // a buffer for the element being tested
}

func (c *call) grep() {
	from, ok := c.grepBound(2)
	if !ok {
		return
	}
	to, ok := c.grepBound(3)
	s := search{limit: math.MaxInt64}
	if ok && c.parseSearch(&s) && c.compile(&s) && c.open() {
		c.replyMatches(from.in(c.array), to.in(c.array), s.limit, s.withValues, &s.budget, s.matches)
	}
}

// bound is an index, or lastBound for the highest index of the array.
type bound uint64

const lastBound = bound(value.ArrayMaxIndex + 1)

func (b bound) in(a *value.SparseArray) uint64 {
	if b == lastBound {
		return max(a.End(), 1) - 1
	}
	return uint64(b)
}

func (c *call) grepBound(arg int) (b bound, ok bool) {
	switch string(c.Argv[arg]) {
	case "-":
		return 0, true
	case "+":
		return lastBound, true
	}
	index, ok := c.index(arg)
	return bound(index), ok
}

func (c *call) parseSearch(s *search) (ok bool) {
	for arg := 4; arg < len(c.Argv); arg++ {
		is := func(name string) bool { return value.EqualFold(c.Argv[arg], name) }
		hasOperand := arg+1 < len(c.Argv)
		switch kind := predicateKind(slices.IndexFunc(predicateNames, is)); {
		case kind >= 0 && hasOperand:
			arg++
			if !c.require(len(s.predicates) < maxPredicates, errPredicates) ||
				!c.require(kind != regexpPredicate || len(c.Argv[arg]) <= maxRegexpBytes, errRegexpLength) {
				return false
			}
			s.predicates = append(s.predicates, predicate{kind: kind, operand: c.Argv[arg]})
		case is("limit") && hasOperand:
			arg++
			s.limit, ok = c.limit(arg)
			if !ok {
				return false
			}
		case is("and"), is("or"):
			s.all = is("and")
		case is("withvalues"):
			s.withValues = true
		case is("nocase"):
			s.noCase = true
		default:
			c.Fail(resp.ErrSyntax)
			return false
		}
	}
	return c.require(len(s.predicates) > 0, resp.ErrSyntax)
}

func (c *call) compile(s *search) (ok bool) {
	budget := maxRegexpSize
	for i := range s.predicates {
		if p := &s.predicates[i]; p.kind == regexpPredicate {
			program, err := compileRegexp(p.operand, s.noCase, &budget)
			if !c.require(err == "", err) {
				return false
			}
			p.regexp = newAutomaton(program, automataBytes/len(s.predicates))
		} else if p.kind == globPredicate {
			p.cost = newGlobCost(p.operand, s.matchGlob, &s.budget)
		} else if s.noCase {
			p.operand = appendLower(nil, p.operand)
		}
	}
	return true
}

func (s *search) matchGlob(pattern, text []byte) bool {
	if s.noCase {
		return glob.MatchFold(pattern, text)
	}
	return glob.Match(pattern, text)
}

func (s *search) matches(element []byte) bool {
	s.budget.Allow(stepsPerElement + stepsPerByte*int64(len(element)))
	if s.noCase {
		s.lowered = appendLower(s.lowered[:0], element)
		element = s.lowered
	}
	for i := range s.predicates {
		if s.test(&s.predicates[i], element) != s.all {
			return !s.all
		}
	}
	return s.all
}

// test returns false once the budget is exhausted.
func (s *search) test(p *predicate, element []byte) bool {
	n := int64(len(element))
	switch {
	case p.kind == exactPredicate:
		return len(element) == len(p.operand) && s.budget.Spend(1+n/64) && bytes.Equal(element, p.operand)
	case p.kind == substringPredicate:
		return s.budget.Spend(1+n/8) && bytes.Contains(element, p.operand)
	case p.kind == regexpPredicate:
		return p.regexp.match(element, &s.budget)
	}
	return s.budget.Spend(int64(len(p.operand))+p.cost.steps(element)) && s.matchGlob(p.operand, element)
}

// appendLower folds only ASCII letters, as Redis does.
func appendLower(dst, text []byte) []byte {
	for _, b := range text {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		dst = append(dst, b)
	}
	return dst
}
