package jsondoc

import (
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
)

// This file parses the extended syntax of Redis 8.10. Compile tries it only if the basic syntax fails or is ambiguous; see
// Path.PreferBasic.

// expr is an operator or a function with its arguments or, if there is neither, the operand test.left.
type expr struct {
	test
	args []*expr
}

func apply(operator string, args ...*expr) *expr { return &expr{test{operator: operator}, args} }

var (
	wordOperators = []string{"in", "nin", "subsetof", "anyof", "noneof", "sizeof", "size", "empty"}
	// binaryOperators are in ascending order of precedence.
	binaryOperators = [][]string{{"||"}, {"&&"}, slices.Concat(operators, wordOperators), {"+", "-"}, {"*", "/", "%"}}
	// expressionStart matches any beginning but that of a legacy path.
	expressionStart = regexp.MustCompile(`^ *[-+]? *(\$ *([.\[~]|$)|\w* *\()`)
)

// Indexes of binaryOperators.
const (
	comparisonLevel = 2
	sumLevel        = 3
)

// compileExtended leaves p unchanged if it fails.
func (p *Path) compileExtended(text []byte) error {
	r := pathParser{text: text, extended: true, legacy: !expressionStart.Match(text)}
	e := r.expression(sumLevel)
	r.peek()
	if r.pos < len(text) {
		r.fail("an operator")
	}
	if r.err != nil {
		return r.err
	}
	p.Extended, p.Legacy, p.steps = true, r.legacy, e.left.steps
	if !e.left.absolute {
		p.Legacy, p.steps = false, []step{{kind: stepCompute, expr: e}}
	}
	return nil
}

// nest counts a level of nesting until the result is called.
func (r *pathParser) nest() (leave func()) {
	r.depth++
	if r.depth > maxFilterDepth {
		r.fail(fmt.Sprintf("at most %d levels of filters and parentheses", maxFilterDepth))
	}
	return func() { r.depth-- }
}

// word returns the identifier that comes next, without consuming it.
func (r *pathParser) word() string {
	r.peek()
	end := r.pos
	for ; end < len(r.text); end++ {
		if c := r.text[end]; (c|0x20 < 'a' || c|0x20 > 'z') && c != '_' && !isDigit(c) {
			break
		}
	}
	return string(r.text[r.pos:end])
}

// atCall reports whether a function's name and a parenthesis come next. With method, a dot must precede them.
func (r *pathParser) atCall(method bool) bool {
	ahead := *r
	if method && !ahead.accept(".") {
		return false
	}
	name := ahead.word()
	return name != "" && ahead.accept(name) && ahead.accept("(")
}

// atOperator reports whether an operator follows @ or $, although it could be read as a first step without a dot.
func (r *pathParser) atOperator() bool {
	if r.pos == len(r.text) || r.text[r.pos] != ' ' {
		return false
	}
	return slices.Contains(wordOperators, r.word()) || r.extended && r.peek() != '.' && r.peek() != '['
}

func (r *pathParser) expression(level int) *expr {
	switch {
	case level == len(binaryOperators):
		return r.factor()
	case level == comparisonLevel && r.accept("!"):
		defer r.nest()()
		return apply("!", r.expression(level))
	}
	e := r.expression(level + 1)
	for {
		word := r.word()
		i := slices.IndexFunc(binaryOperators[level], func(op string) bool { return (word == "" || word == op) && r.accept(op) })
		if i < 0 {
			return e
		}
		e = apply(binaryOperators[level][i], e, r.expression(level+1))
		if level == comparisonLevel {
			return e
		}
	}
}

func (r *pathParser) factor() (e *expr) {
	defer r.nest()()
	switch c := r.peek(); {
	case r.legacy && r.depth == 1 && !r.begun:
		r.begun = true
		e = (&expr{test: test{left: operand{absolute: true, steps: r.steps(nil)}}})
		if len(e.left.steps) == 0 && !r.atCall(true) {
			r.fail("a name, '.' or '['")
		}
	case (c == '-' || c == '+') && r.pos+1 < len(r.text) && !isDigit(r.text[r.pos+1]):
		sign := intNode(1)
		r.pos++
		if c == '-' {
			sign = intNode(-1)
		}
		return apply("*", &expr{test: test{left: operand{literal: sign}}}, r.factor())
	case r.accept("("):
		e = r.expression(0)
		r.expect(")")
	case c == '[' || c == '{':
		e = &expr{test: test{left: operand{literal: r.container()}}}
	case r.atCall(false):
		e = r.call()
	default:
		e = &expr{test: test{left: r.operand()}}
	}
	if r.accept("~") {
		return apply("keys()", e)
	}
	for r.atCall(true) {
		r.expect(".")
		e = r.call(e)
	}
	return e
}

// call parses a function's name and further arguments. REQUIRES: atCall.
func (r *pathParser) call(args ...*expr) *expr {
	name := r.word()
	r.expect(name)
	r.expect("(")
	for more := r.peek() != ')'; more; more = r.accept(",") {
		args = append(args, r.expression(sumLevel))
	}
	r.expect(")")
	return apply(name+"()", args...)
}

// container parses an array or an object, whose strings are quoted as elsewhere in a path.
func (r *pathParser) container() Node {
	var text []byte
	for depth := 0; r.pos < len(r.text) && (depth > 0 || text == nil); {
		c := r.text[r.pos]
		switch c {
		case '"', '\'':
			text, _ = jsontext.AppendQuote(text, r.quoted()) // the path is valid UTF-8
			continue
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		text, r.pos = append(text, c), r.pos+1
	}
	v, err := new(Builder).Parse(text, Float64)
	if err != nil {
		r.fail("the end of a valid array or object")
	}
	return v.Node
}
