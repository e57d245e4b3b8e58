package jsondoc

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits of a path.
const (
	MaxPathBytes   = 64 << 10
	maxFilterDepth = 64 // of parentheses and filters within filters
)

type stepKind uint8

const (
	stepKey     stepKind = iota // .name, ['name'] or [0]
	stepUnion                   // several keys
	stepSlice                   // [start:end:stride]
	stepAll                     // *
	stepDescend                 // ..
	stepFilter                  // [?condition]
	stepCompute                 // the only step of a path that is an expression
)

type step struct {
	kind               stepKind
	key                key
	union              []key
	start, end, stride int
	filter             *condition
	expr               *expr
}

// condition is a disjunction of conjunctions.
type condition [][]test

// test is an extended filter, a parenthesized condition, a comparison or, without an operator, a test that left exists.
type test struct {
	extended    *expr
	group       *condition
	left, right operand
	operator    string

	// pattern caches the compiled form of patternText, the last right side of =~. It is nil if that is invalid.
	pattern     *regexp.Regexp
	patternText []byte
	patternSize int64
}

// operand is a literal, or a path from the root or from the value being tested.
type operand struct {
	literal  Node
	absolute bool
	steps    []step
}

// Path is a compiled path in either of Redis's dialects. It refers to the text that it was compiled from.
type Path struct {
	// Legacy is set unless the path is a JSONPath, which starts with $. Commands use only one match of a legacy path.
	Legacy bool
	// Extended is set if the path needs the syntax of Redis 8.10, which release 0.3.0 lacks.
	Extended bool
	// PreferBasic makes Compile read "@ in [1]" as release 0.3.0 does: element 1 of the member "in". Journaled commands need it.
	PreferBasic bool

	steps []step
}

// IsRoot reports whether the path has no steps.
func (p *Path) IsRoot() bool { return len(p.steps) == 0 }

// Computed reports whether the path is an expression, whose values have no location. Locate refuses it.
func (p *Path) Computed() bool { return len(p.steps) == 1 && p.steps[0].kind == stepCompute }

// IsLegacy returns what Compile would set Path.Legacy to for a path that is not extended.
func IsLegacy(text []byte) bool {
	return len(text) == 0 || text[0] != '$' || len(text) > 1 && text[1] != '.' && text[1] != '['
}

// Compile replaces p with the path that text denotes.
func (p *Path) Compile(text []byte) error {
	if len(text) > MaxPathBytes {
		return fmt.Errorf("the path is longer than %d bytes", MaxPathBytes)
	}
	r := pathParser{text: text}
	p.Legacy, p.Extended, p.steps = IsLegacy(text), false, p.steps[:0]
	switch {
	case string(text) == "." || string(text) == "$":
		return nil
	case !utf8.Valid(text):
		r.fail("UTF-8")
		return r.err
	case !p.Legacy:
		r.pos++
	}
	p.steps = r.steps(p.steps)
	if r.pos < len(text) || len(p.steps) == 0 {
		r.fail("a name, '.' or '['")
	}
	if (r.err != nil || r.ambiguous && !p.PreferBasic) && p.compileExtended(text) == nil {
		return nil
	}
	return r.err
}

// pathParser consumes the rest of its input at the first error.
type pathParser struct {
	text  []byte
	pos   int
	depth int
	err   error

	extended      bool
	ambiguous     bool // the basic syntax has read the name of an operator as a member
	legacy, begun bool // an extended path starts without $; that start has been parsed
}

func (r *pathParser) fail(expected string) {
	if r.err == nil {
		r.err = fmt.Errorf("invalid JSON path: expected %s at position %d", expected, r.pos+1)
	}
	r.pos = len(r.text)
}

// peek skips spaces and returns the next byte, or 0 at the end.
func (r *pathParser) peek() byte {
	for ; r.pos < len(r.text); r.pos++ {
		if c := r.text[r.pos]; c != ' ' {
			return c
		}
	}
	return 0
}

func (r *pathParser) accept(token string) bool {
	if r.peek() != token[0] || !bytes.HasPrefix(r.text[r.pos:], []byte(token)) {
		return false
	}
	r.pos += len(token)
	return true
}

func (r *pathParser) expect(token string) {
	if !r.accept(token) {
		r.fail("'" + token + "'")
	}
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isNameByte(c byte) bool {
	return c|0x20 >= 'a' && c|0x20 <= 'z' || isDigit(c) || c >= utf8.RuneSelf || strings.IndexByte("-_`~+#%$^/:", c) >= 0
}

func (r *pathParser) inName(c byte) bool { return isNameByte(c) && (c != '~' || !r.extended) }

// steps parses as many steps as it can. The first needs no dot.
func (r *pathParser) steps(steps []step) []step {
	if c := r.peek(); c == '*' || r.inName(c) {
		steps = append(steps, r.selector())
	}
	for {
		switch {
		case r.peek() == '[':
		case r.extended && r.atCall(true):
			return steps
		case r.accept(".."):
			steps = append(steps, step{kind: stepDescend})
		case !r.accept("."):
			return steps
		}
		steps = append(steps, r.selector())
	}
}

func (r *pathParser) selector() step {
	if r.accept("*") {
		return step{kind: stepAll}
	}
	if r.accept("[") {
		s := r.bracket()
		r.expect("]")
		return s
	}
	start := r.pos
	for r.pos < len(r.text) && r.inName(r.text[r.pos]) {
		r.pos++
	}
	if r.pos == start {
		r.fail("a name")
	}
	return step{key: key{name: r.text[start:r.pos], named: true}}
}

func (r *pathParser) bracket() step {
	if r.accept("*") {
		return step{kind: stepAll}
	}
	if r.accept("?") {
		return step{kind: stepFilter, filter: r.condition()}
	}
	var s step
	if r.peek() != ':' {
		s.key = r.key()
	}
	if !s.key.named && r.accept(":") {
		s = step{kind: stepSlice, start: s.key.index, end: math.MaxInt, stride: 1}
		if c := r.peek(); c != ':' && c != ']' {
			s.end = r.integer()
		}
		if r.accept(":") && r.peek() != ']' {
			s.stride = r.integer()
			if s.stride <= 0 {
				r.fail("a positive step")
			}
		}
		return s
	}
	if r.peek() == ',' {
		s.kind, s.union = stepUnion, []key{s.key}
		for r.accept(",") {
			s.union = append(s.union, r.key())
		}
	}
	return s
}

func (r *pathParser) key() key {
	if c := r.peek(); c == '"' || c == '\'' {
		return key{name: r.quoted(), named: true}
	}
	return key{index: r.integer()}
}

// integer saturates at a value beyond the length of any array.
func (r *pathParser) integer() (n int) {
	negative := r.accept("-")
	start := r.pos
	for ; r.pos < len(r.text) && isDigit(r.text[r.pos]); r.pos++ {
		n = int(min(int64(n)*10+int64(r.text[r.pos]-'0'), math.MaxInt32))
	}
	if r.pos == start {
		r.fail("an index or a quoted name")
	}
	if negative {
		return -n
	}
	return n
}

// quoted parses a string. As in Redis, a backslash escapes only the quote and itself.
func (r *pathParser) quoted() []byte {
	quote := r.text[r.pos]
	r.pos++
	rest := r.text[r.pos:]
	if end := bytes.IndexByte(rest, quote); end >= 0 && bytes.IndexByte(rest[:end], '\\') < 0 {
		r.pos += end + 1
		return rest[:end]
	}
	var text []byte
	for ; r.pos < len(r.text) && r.text[r.pos] != quote; r.pos++ {
		if r.text[r.pos] == '\\' {
			r.pos++
			if r.pos == len(r.text) || r.text[r.pos] != quote && r.text[r.pos] != '\\' {
				r.fail("a quote or a backslash after the backslash")
				return nil
			}
		}
		text = append(text, r.text[r.pos])
	}
	r.expect(string(rune(quote)))
	return text
}

// AppendName extends a path by the member of that name.
func AppendName(path, name []byte) []byte {
	path = append(path, `["`...)
	for _, c := range name {
		if c == '"' || c == '\\' {
			path = append(path, '\\')
		}
		path = append(path, c)
	}
	return append(path, `"]`...)
}

func (r *pathParser) condition() *condition {
	if r.extended {
		return &condition{{{extended: r.expression(0)}}}
	}
	defer r.nest()()
	var c condition
	for more := true; more; more = r.accept("||") {
		all := []test{r.test()}
		for r.accept("&&") {
			all = append(all, r.test())
		}
		c = append(c, all)
	}
	return &c
}

var operators = []string{"==", "!=", "<=", ">=", "=~", "<", ">"}

func (r *pathParser) test() (t test) {
	if r.accept("(") {
		t.group = r.condition()
		r.expect(")")
		return t
	}
	t.left = r.operand()
	if i := slices.IndexFunc(operators, r.accept); i >= 0 {
		t.operator, t.right = operators[i], r.operand()
	}
	return t
}

func (r *pathParser) operand() operand {
	literal := func(b ...byte) operand { return operand{literal: Node{b: b}} }
	switch c := r.peek(); {
	case c == '@' || c == '$':
		r.pos++
		if r.atOperator() {
			if r.extended {
				return operand{absolute: c == '$'}
			}
			r.ambiguous = true
		}
		return operand{absolute: c == '$', steps: r.steps(nil)}
	case c == '"' || c == '\'':
		return literal(appendInlineText(nil, r.quoted())...)
	case r.accept("true"):
		return literal(tagTrue)
	case r.accept("false"):
		return literal(tagFalse)
	case r.accept("null"):
		return literal(tagNull)
	}
	start := r.pos
	for r.pos < len(r.text) && strings.IndexByte("0123456789+-.eE", r.text[r.pos]) >= 0 {
		if c := r.text[r.pos]; r.pos > start && (c == '+' || c == '-') && r.text[r.pos-1]|0x20 != 'e' {
			break // an operator
		}
		r.pos++
	}
	number, err := appendNumber(nil, r.text[start:r.pos], Float64)
	if err != nil {
		r.pos = start
		r.fail("a path or a literal")
	}
	return literal(number...)
}
