// Package filter compiles and evaluates the FILTER expressions of VSIM, which test the top-level fields of a JSON object, and
// the expressions of search indexes.
package filter

import (
	"bytes"
	"fmt"
	"strconv"
)

// Limits of an expression.
const (
	MaxBytes = 64 << 10
	MaxDepth = 128
	// MaxItems bounds the array items in the fields that an expression names, per object.
	MaxItems = 1 << 18
)

var (
	errTooLong = fmt.Errorf("FILTER expression is longer than %d bytes", MaxBytes)
	errTooDeep = fmt.Errorf("FILTER expression has more than %d levels of nesting", MaxDepth)
)

type opcode uint8

const (
	opLiteral opcode = iota
	opField
	opNot
	opOr
	opAnd
	opEqual
	opNotEqual
	opLess
	opLessEqual
	opGreater
	opGreaterEqual
	opIn
	opAdd
	opSubtract
	opMultiply
	opDivide
	opModulo
	opPower
	opCall
	opSkip // jumps past the && or || at the position in field, if the left operand decides it
)

// instruction is a step of a postfix program.
type instruction struct {
	op      opcode
	literal operand
	field   int
}

// operators lists the binary operators, each before those that are a prefix of it.
var operators = []struct {
	text       string
	op         opcode
	precedence int
}{
	{"or", opOr, 0}, {"||", opOr, 0},
	{"and", opAnd, 1}, {"&&", opAnd, 1},
	{"==", opEqual, 2}, {"!=", opNotEqual, 2}, {"<=", opLessEqual, 2}, {"<", opLess, 2}, {">=", opGreaterEqual, 2}, {">", opGreater, 2},
	{"in", opIn, 2},
	{"+", opAdd, 3}, {"-", opSubtract, 3},
	{"**", opPower, 5}, {"^", opPower, 5},
	{"*", opMultiply, 4}, {"/", opDivide, 4}, {"%", opModulo, 4},
}

type parser struct {
	*Filter
	rest []byte
	err  error

	search *searchDialect // nil for VSIM
}

// Compile parses an expression. The result aliases it.
func Compile(expression []byte) (*Filter, error) {
	if len(expression) > MaxBytes {
		return nil, errTooLong
	}
	p := parser{Filter: &Filter{fields: map[string]int{}}, rest: expression}
	if p.expression(0, 0) && len(p.skipSpace()) == 0 {
		p.values = make([]operand, len(p.fields))
		return p.Filter, nil
	}
	if p.err != nil {
		return nil, p.err
	}
	if len(p.rest) == 0 {
		p.rest = expression
	}
	return nil, fmt.Errorf("syntax error in FILTER expression near: %.128s", p.rest)
}

func (p *parser) skipSpace() []byte {
	p.rest = bytes.TrimLeft(p.rest, " \t\r\n\v\f")
	return p.rest
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }

// accept consumes a token. A word must not be followed by a letter.
func (p *parser) accept(token string) bool {
	after, ok := bytes.CutPrefix(p.skipSpace(), []byte(token))
	ok = ok && (!isLetter(token[0]) || len(after) == 0 || !isLetter(after[0]))
	if ok {
		p.rest = after
	}
	return ok
}

// expression parses operands that are joined by operators of at least the given precedence.
func (p *parser) expression(precedence, depth int) bool {
	for ok := p.unary(depth); ok; {
		before, i := p.rest, 0
		for i < len(operators) && !p.accept(operators[i].text) {
			i++
		}
		if i == len(operators) || operators[i].precedence < precedence || operators[i].text == "^" && p.search == nil {
			p.rest = before
			return true
		}
		if o := operators[i]; o.op == opPower { // associates to the right
			ok = p.expression(o.precedence, depth+1)
		} else if p.search != nil && (o.op == opAnd || o.op == opOr) {
			skip := len(p.program)
			p.program = append(p.program, instruction{op: opSkip})
			ok = p.expression(o.precedence+1, depth)
			p.program[skip].field = len(p.program)
		} else {
			ok = p.expression(o.precedence+1, depth)
		}
		p.program = append(p.program, instruction{op: operators[i].op})
	}
	return false
}

func (p *parser) unary(depth int) (ok bool) {
	var step instruction
	switch {
	case depth > MaxDepth:
		p.err = errTooDeep
	case p.accept("("):
		return p.expression(0, depth+1) && p.accept(")")
	case p.search != nil && p.accept("!"): // applies to a whole comparison
		step.op, ok = opNot, p.expression(2, depth+1)
	case p.accept("not") || p.accept("!"):
		step.op, ok = opNot, p.unary(depth+1)
	case p.search != nil:
		step, ok = p.searchOperand(depth)
	case p.accept("."):
		step, ok = instruction{op: opField, field: p.field()}, true
	case p.accept("["):
		step.literal, ok = p.list()
	default:
		step.literal, ok = p.scalar()
	}
	p.program = append(p.program, step)
	return ok
}

func (p *parser) field() int {
	n := 0
	for n < len(p.rest) && (isLetter(p.rest[n]) || isDigit(p.rest[n]) || p.rest[n] == '_' || p.rest[n] == '-') {
		n++
	}
	name := string(p.rest[:n])
	p.rest = p.rest[n:]
	if _, known := p.fields[name]; !known {
		p.fields[name] = len(p.fields)
	}
	return p.fields[name]
}

func (p *parser) list() (operand, bool) {
	all := operand{kind: list}
	for !p.accept("]") {
		item, ok := p.scalar()
		if !ok || !p.accept(",") && !bytes.HasPrefix(p.rest, []byte("]")) {
			return all, false
		}
		all.items = append(all.items, item)
	}
	all.index = newIndex(all.items)
	return all, true
}

func (p *parser) scalar() (operand, bool) {
	switch {
	case p.accept("null"):
		return operand{kind: null}, true
	case p.accept("true"):
		return boolean(true), true
	case p.accept("false"):
		return boolean(false), true
	case len(p.rest) == 0:
		return operand{}, false
	case p.rest[0] == '"' || p.rest[0] == '\'':
		return p.quoted()
	}
	n := 0
	for ; n < len(p.rest); n++ {
		c, inExponent := p.rest[n], n > 0 && p.rest[n-1]|0x20 == 'e'
		if !isDigit(c) && c != '.' && c|0x20 != 'e' && (c != '-' || n > 0) && (!inExponent || c != '-' && c != '+') {
			break
		}
	}
	f, err := strconv.ParseFloat(string(p.rest[:n]), 64)
	if err == nil {
		p.rest = p.rest[n:]
	}
	return numeric(f), err == nil
}

// quoted parses a string. As in Redis, a backslash keeps a quote from ending it, but stays part of it.
func (p *parser) quoted() (operand, bool) {
	for i := 1; i < len(p.rest); i++ {
		switch p.rest[i] {
		case '\\':
			i++
		case p.rest[0]:
			s := textual(p.rest[1:i])
			p.rest = p.rest[i+1:]
			return s, true
		}
	}
	return operand{}, false
}
