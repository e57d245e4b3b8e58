package jsondoc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
)

// Limits of an evaluation. All evaluations of a command share the steps. A step is a visit to a value, or work on bytesPerStep bytes of a string.
const (
	maxMatches       = 1 << 22
	maxLocationBytes = 256 << 20
	baseSteps        = 1 << 22
	stepsPerByte     = 4 // of the document
	stepsPerPath     = 64
	bytesPerStep     = 16
)

var (
	errTooManyMatches = fmt.Errorf("the path has too many matches; the limit is %d", maxMatches)
	errTooExpensive   = fmt.Errorf("the paths take too many steps; the limit is %d plus %d per byte of the documents", baseSteps, stepsPerByte)
	errNotStatic      = errors.New("wrong static path")
	errIndexRange     = errors.New("array index out of range")
)

// Match is a value that a path selects.
type Match struct {
	Node
	// Location is set by Query.Locate.
	Location Location
}

// Query evaluates the paths of one command. The zero value is ready for use.
type Query struct {
	// Unlimited lifts the limits, for a command that another server has already accepted.
	Unlimited bool

	root      Node
	matches   []Match
	locating  bool
	current   Location
	locations []byte // backs the locations of matches; stays valid until Reset
	budget    int64  // the steps that are left
	held      int    // the intermediate values of all expressions that are being computed
	granted   bool   // budget includes baseSteps
	err       error
}

// Allow adds the steps for a document that the command reads.
func (q *Query) Allow(root Node) { q.budget += stepsPerByte * root.DocumentBytes() }

// Reset prepares q for another command. It invalidates all locations and releases large buffers.
func (q *Query) Reset() {
	const keptMatches, keptBytes = 1024, 64 << 10
	q.budget, q.granted = 0, false
	q.locations = q.locations[:0]
	if cap(q.matches) > keptMatches || cap(q.locations)+cap(q.current) > keptBytes {
		*q = Query{}
	}
}

// Select returns the matches of a path in Redis's order. The slice is valid until the next evaluation.
func (q *Query) Select(root Node, p *Path) ([]Match, error) { return q.run(root, p.steps, false) }

// Each passes the matches of Select to visit, with their indexes, without storing them. It returns their number. An error can
// follow some visits.
func (q *Query) Each(root Node, p *Path, visit func(i int, v Node)) (n int, err error) {
	err = q.stream(root, p.steps, false, func(v Node) {
		if n >= maxMatches && !q.Unlimited {
			q.budget, q.err = -1, errTooManyMatches
			return
		}
		visit(n, v)
		n++
	})
	return n, err
}

// Locate is Select with locations.
func (q *Query) Locate(root Node, p *Path) ([]Match, error) {
	if p.Computed() {
		return nil, errNotStatic
	}
	return q.run(root, p.steps, true)
}

// Vacancy returns the location of the member that a path would add to an object, if there is one. The result has no Node.
// Only a path of single names and indexes can add a member. REQUIRES: p is not the root.
func (q *Query) Vacancy(root Node, p *Path) ([]Match, error) {
	if !static(p.steps) {
		return nil, errNotStatic
	}
	last := p.steps[len(p.steps)-1].key
	if !last.named {
		existing, err := q.Select(root, p)
		if err == nil && len(existing) == 0 {
			err = errIndexRange
		}
		return nil, err
	}
	parents, err := q.run(root, p.steps[:len(p.steps)-1], true)
	if len(parents) == 0 || parents[0].Kind() != Object || parents[0].Member(last.name).Kind() != 0 {
		return nil, err
	}
	start := len(q.locations) - len(parents[0].Location)
	q.locations = Location(q.locations).with(last)
	parents[0] = Match{Location: slices.Clip(q.locations[start:])}
	return parents, nil
}

// static reports whether the steps are single names and indexes, which select at most one value.
func static(steps []step) bool {
	return !slices.ContainsFunc(steps, func(s step) bool { return s.kind != stepKey })
}

func (q *Query) run(root Node, steps []step, locating bool) ([]Match, error) {
	if err := q.stream(root, steps, locating, q.collect); err != nil {
		return nil, err
	}
	return q.matches, nil
}

func (q *Query) stream(root Node, steps []step, locating bool, found func(Node)) error {
	q.root, q.matches, q.locating, q.current, q.err = root, q.matches[:0], locating, q.current[:0], nil
	if q.Unlimited {
		q.budget = math.MaxInt64 / 2 // leaves room for Allow
	} else if !q.granted {
		q.budget, q.granted = q.budget+baseSteps, true
	}
	q.budget += stepsPerPath
	q.walk(root, steps, found)
	if q.budget < 0 {
		return cmp.Or(q.err, errTooExpensive)
	}
	return nil
}

func (q *Query) collect(v Node) {
	if !q.Unlimited && (len(q.matches) >= maxMatches || len(q.locations) > maxLocationBytes) {
		q.budget, q.err = -1, errTooManyMatches
		return
	}
	m := Match{Node: v}
	if q.locating {
		start := len(q.locations)
		q.locations = append(q.locations, q.current...)
		m.Location = slices.Clip(q.locations[start:])
	}
	q.matches = append(q.matches, m)
}

func (q *Query) walk(v Node, steps []step, found func(Node)) {
	q.budget--
	if q.budget < 0 {
		return
	}
	if len(steps) == 0 {
		found(v)
		return
	}
	if v.Kind()&(Array|Object) == 0 && steps[0].kind != stepCompute {
		return
	}
	switch s, rest := &steps[0], steps[1:]; s.kind {
	case stepKey:
		q.walkKey(v, s.key, rest, found)
	case stepUnion:
		for i := 0; i < len(s.union) && q.budget >= 0; i++ {
			q.walkKey(v, s.union[i], rest, found)
		}
	case stepSlice:
		if v.Kind() == Array {
			q.walkEntries(v, resolveIndex(s.start, v.Len()), resolveIndex(s.end, v.Len()), s.stride, nil, rest, found)
		}
	case stepAll, stepFilter:
		q.walkEntries(v, 0, v.Len(), 1, s.filter, rest, found)
	case stepCompute:
		for _, computed := range q.compute(s.expr, v).nodes {
			q.walk(computed, nil, found)
		}
	case stepDescend:
		q.walk(v, rest, found)
		q.walkEntries(v, 0, v.Len(), 1, nil, steps, found)
	}
}

// resolveIndex counts a negative index from the end. As in Redis, an index before the start means the first element.
func resolveIndex(index, length int) int {
	if index < 0 {
		return max(0, length+index)
	}
	return min(index, length)
}

func (q *Query) walkKey(v Node, k key, rest []step, found func(Node)) {
	if !k.named {
		k.index = resolveIndex(k.index, v.Len())
	}
	// A lookup scans an inline container or one chunk.
	q.budget -= 1 + int64(min(v.Len(), chunkEntries)/bytesPerStep+len(k.name)/bytesPerStep)
	if child := v.child(k); child.Kind() != 0 {
		q.enter(child, k, rest, found)
	}
}

func (q *Query) walkEntries(v Node, start, end, stride int, filter *condition, rest []step, found func(Node)) {
	it := v.Entries(start)
	for i := start; i < end && q.budget >= 0 && it.Next(); i++ {
		q.budget--
		if (stride == 1 || (i-start)%stride == 0) && (filter == nil || q.holds(filter, it.Value)) {
			q.enter(it.Value, key{name: it.Name, index: i, named: it.object}, rest, found)
		}
	}
}

func (q *Query) enter(child Node, k key, rest []step, found func(Node)) {
	parent := len(q.current)
	if q.locating {
		q.current = q.current.with(k)
		q.budget -= int64(len(k.name) / bytesPerStep)
	}
	q.walk(child, rest, found)
	q.current = q.current[:parent]
}

func (q *Query) holds(c *condition, v Node) bool {
	for _, all := range *c {
		i := 0
		for i < len(all) && q.budget >= 0 && q.passes(&all[i], v) {
			i++
		}
		if i == len(all) {
			return true
		}
	}
	return false
}

// passes collects the values of one operand at the end of q.matches, and streams those of the other past them.
func (q *Query) passes(t *test, v Node) (passed bool) {
	if t.group != nil {
		return q.holds(t.group, v)
	}
	start, locating := len(q.matches), q.locating
	q.locating = false
	switch {
	case t.extended != nil:
		passed = q.compute(t.extended, v).truth()
	case t.operator == "":
		q.evaluate(&t.left, v, func(Node) { passed = true })
	case static(t.left.steps):
		q.evaluate(&t.left, v, q.collect)
		q.evaluate(&t.right, v, func(b Node) { passed = passed || q.anyPair(t, q.matches[start:], []Match{{Node: b}}) })
	default:
		q.evaluate(&t.right, v, q.collect)
		q.evaluate(&t.left, v, func(a Node) { passed = passed || q.anyPair(t, []Match{{Node: a}}, q.matches[start:]) })
	}
	q.matches, q.locating = q.matches[:start], locating
	return passed != (t.operator == "!=")
}

func (q *Query) evaluate(o *operand, v Node, found func(Node)) {
	if o.literal.Kind() != 0 {
		v = o.literal
	} else if o.absolute {
		v = q.root
	}
	q.walk(v, o.steps, found)
}

func (q *Query) anyPair(t *test, left, right []Match) bool {
	for _, a := range left {
		for _, b := range right {
			q.budget--
			if q.budget < 0 {
				return false
			}
			if q.related(t, a.Node, b.Node) {
				return true
			}
		}
	}
	return false
}

// related applies the operator, except that it treats != as ==.
func (q *Query) related(t *test, a, b Node) bool {
	var order int
	equality := t.operator == "==" || t.operator == "!="
	switch kinds := a.Kind() | b.Kind(); {
	case t.operator == "=~":
		return kinds == String && q.matchesPattern(t, a.Text(), b.Text())
	case kinds&^(Integer|Float) == 0:
		order = compareNumbers(a, b)
	case equality:
		return equal(a, b, &q.budget)
	case kinds == String:
		q.budget -= int64((a.Len() + b.Len()) / bytesPerStep)
		order = bytes.Compare(a.Text(), b.Text())
	case kinds == Bool || kinds == Null:
		order = cmp.Compare(a.b[0], b.b[0])
	default:
		return false
	}
	if order == 0 {
		return equality || len(t.operator) == 2
	}
	return t.operator[0] == '<' && order < 0 || t.operator[0] == '>' && order > 0
}

// matchesPattern charges the worst case in advance, because a match cannot be interrupted. An invalid pattern matches nothing.
func (q *Query) matchesPattern(t *test, text, pattern []byte) bool {
	const stepsPerInstruction = 16 // to compile it
	if t.patternText == nil || !bytes.Equal(t.patternText, pattern) {
		q.budget -= stepsPerInstruction*int64(1+len(pattern)) + classSteps(pattern)
		if q.budget < 0 {
			return false
		}
		t.patternText, t.pattern, t.patternSize = append([]byte{}, pattern...), nil, 0
		if parsed, err := syntax.Parse(string(pattern), syntax.Perl); err == nil {
			t.patternSize = programSize(parsed)
			q.budget -= stepsPerInstruction * t.patternSize
			if q.budget >= 0 {
				t.pattern, _ = regexp.Compile(string(pattern))
			}
		}
	}
	q.budget -= (int64(len(text))*(1+t.patternSize) + int64(len(pattern))) / bytesPerStep
	return t.pattern != nil && q.budget >= 0 && t.pattern.Match(text)
}

// classSteps estimates the cost of parsing large character classes: a Unicode class is a long table, and case folding visits every
// rune of a range.
func classSteps(pattern []byte) (steps int64) {
	const stepsPerTable, stepsPerFoldedRange = 1 << 12, 1 << 18
	hasFlags := bytes.Contains(pattern, []byte("(?"))
	for i := 1; i < len(pattern); i++ {
		switch previous, c := pattern[i-1], pattern[i]; {
		case previous == '\\' && c|0x20 == 'p':
			steps += stepsPerTable
		case previous == '-' && hasFlags && (c >= 0xe0 || bytes.HasPrefix(pattern[i:], []byte(`\x{`))): // the end may be above U+07FF
			steps += stepsPerFoldedRange
		}
	}
	return steps
}

// programSize estimates the number of instructions of a regular expression.
func programSize(re *syntax.Regexp) int64 {
	size := int64(1)
	if re.Op == syntax.OpLiteral {
		size = int64(len(re.Rune))
	}
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	return size * int64(max(1, re.Min, re.Max))
}
