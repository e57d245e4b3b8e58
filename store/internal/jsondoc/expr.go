package jsondoc

import (
	"math"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	anyNumber = Integer | Float
	// stepsPerStoredValue charges for the memory of an intermediate result.
	stepsPerStoredValue = 4
)

// result is the value of an expr. An operation on unsuitable values gives the zero result, which has none.
type result struct {
	nodes   []Node
	list    bool // the nodes are the elements of one computed sequence, not separate matches
	logical bool // the node is a Boolean that a filter takes as the outcome, whereas a match passes by existing
}

func single(v Node) result {
	if v.Kind() == 0 {
		return result{}
	}
	return result{nodes: []Node{v}}
}

func intNode(n int64) Node { return Node{b: appendInt(nil, n)} }

func floatNode(f float64) Node {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return Node{}
	}
	return Node{b: appendFloat(nil, f)}
}

var outcomes = map[bool]result{
	false: {nodes: []Node{{b: []byte{tagFalse}}}, logical: true},
	true:  {nodes: []Node{{b: []byte{tagTrue}}}, logical: true},
}

func (r result) truth() bool { return len(r.nodes) > 0 && (!r.logical || r.nodes[0].Bool()) }

// only returns the value if there is exactly one, and otherwise the zero Node.
func (r result) only() Node {
	if len(r.nodes) != 1 || r.list {
		return Node{}
	}
	return r.nodes[0]
}

// some reports whether f holds for one of the matches, or for a list as a whole.
func (r result) some(f func(result) bool) bool {
	if r.list {
		return f(r)
	}
	return slices.ContainsFunc(r.nodes, func(v Node) bool { return f(single(v)) })
}

// spend reports whether the budget covers the steps.
func (q *Query) spend(steps int) bool {
	q.budget -= int64(steps)
	return q.budget >= 0
}

// keep adds a value to r.
func (q *Query) keep(r *result, v Node) {
	if q.held >= maxMatches && !q.Unlimited {
		q.budget, q.err = -1, errTooManyMatches
	} else if q.spend(stepsPerStoredValue) {
		r.nodes, q.held = append(r.nodes, v), q.held+1
	}
}

// someElement reports whether f holds for an element of a single array, of a list or of several matches.
func (q *Query) someElement(r result, f func(Node) bool) bool {
	switch v := r.only(); v.Kind() {
	case 0:
		return slices.ContainsFunc(r.nodes, func(v Node) bool { return !q.spend(1) || f(v) })
	case Array:
		for it := v.Entries(0); it.Next() && q.spend(1); {
			if f(it.Value) {
				return true
			}
		}
	}
	return false
}

// compute evaluates e with v as @. The result is meaningless once the budget is spent.
func (q *Query) compute(e *expr, v Node) (r result) {
	defer func(held int) { q.held = held }(q.held)
	if !q.spend(1) {
		return r
	}
	switch e.operator {
	case "":
		q.evaluate(&e.left, v, func(v Node) { q.keep(&r, v) })
		r.logical = e.left.literal.Kind() == Bool
		return r
	case "!":
		return outcomes[!q.compute(e.args[0], v).truth()]
	case "&&":
		return outcomes[q.compute(e.args[0], v).truth() && q.compute(e.args[1], v).truth()]
	case "||":
		return outcomes[q.compute(e.args[0], v).truth() || q.compute(e.args[1], v).truth()]
	case "+", "-", "*", "/", "%":
		return single(calculate(e.operator, q.compute(e.args[0], v).only(), q.compute(e.args[1], v).only()))
	}
	args := make([]result, len(e.args))
	for i, arg := range e.args {
		args[i] = q.compute(arg, v)
		q.held += len(args[i].nodes)
	}
	if name, isCall := strings.CutSuffix(e.operator, "()"); isCall {
		return q.call(e, name, args)
	}
	return outcomes[q.relates(&e.test, args[0], args[1]) != (e.operator == "!=" || e.operator == "nin" || e.operator == "noneof")]
}

// relates applies a comparison, but treats a negative one as its opposite.
func (q *Query) relates(t *test, left, right result) bool {
	inRight := func(a Node) bool {
		return q.someElement(right, func(b Node) bool { return q.related(&test{operator: "=="}, a, b) })
	}
	someRight := func(f func(Node) bool) bool { return q.spend(len(right.nodes)) && slices.ContainsFunc(right.nodes, f) }
	switch t.operator {
	case "in", "nin":
		return !left.list && slices.ContainsFunc(left.nodes, inRight)
	case "anyof", "noneof":
		return left.some(func(a result) bool { return q.someElement(a, inRight) })
	case "subsetof":
		return left.some(func(a result) bool {
			return (a.list || a.only().Kind() == Array) && !q.someElement(a, func(v Node) bool { return !inRight(v) })
		})
	case "size", "sizeof", "empty":
		return left.some(func(a result) bool {
			n, ok := q.length(a)
			return ok && someRight(func(b Node) bool {
				if t.operator == "empty" {
					return b.Kind() == Bool && b.Bool() == (n == 0)
				}
				return b.Kind()&anyNumber != 0 && math.Trunc(b.Float()) == float64(n)
			})
		})
	}
	return slices.ContainsFunc(left.nodes, func(a Node) bool {
		return someRight(func(b Node) bool { return q.budget < 0 || q.related(t, a, b) })
	})
}

// length returns the number of entries or characters.
func (q *Query) length(r result) (n int, ok bool) {
	switch v := r.only(); {
	case v.Kind()&(Array|Object) != 0:
		return v.Len(), true
	case v.Kind() == String && q.spend(v.Len()/bytesPerStep):
		return utf8.RuneCount(v.Text()), true
	}
	return len(r.nodes), r.list
}

// calculate keeps integers exact, except in a division or after an overflow.
func calculate(operator string, a, b Node) Node {
	if a.Kind()&anyNumber == 0 || b.Kind()&anyNumber == 0 {
		return Node{}
	}
	var exact func(z, x, y *big.Int) *big.Int
	var f float64
	switch x, y := a.Float(), b.Float(); operator {
	case "+":
		f, exact = x+y, (*big.Int).Add
	case "-":
		f, exact = x-y, (*big.Int).Sub
	case "*":
		f, exact = x*y, (*big.Int).Mul
	case "%":
		f, exact = math.Mod(x, y), (*big.Int).Rem
	case "/":
		f = x / y
	}
	if exact != nil && a.Exact() && b.Exact() && !math.IsNaN(f) {
		if n := exact(new(big.Int), a.BigInt(), b.BigInt()); n.IsInt64() {
			return intNode(n.Int64())
		}
	}
	return floatNode(f)
}
