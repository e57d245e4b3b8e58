package filter

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Value is a number, a string or a list. The zero Value is null.
type Value = operand

// Number returns a numeric value.
func Number(f float64) Value { return numeric(f) }

// Text returns a string value.
func Text(s []byte) Value { return textual(s) }

// List returns a list value.
func List(items []Value) Value { return operand{kind: list, items: items} }

func (o *operand) IsNull() bool   { return o.kind <= null }
func (o *operand) IsNumber() bool { return o.kind == number }
func (o *operand) IsText() bool   { return o.kind == text }
func (o *operand) IsList() bool   { return o.kind == list }
func (o *operand) IsTrue() bool   { return o.truth() }
func (o *operand) Bytes() []byte  { return o.text }
func (o *operand) Items() []Value { return o.items }

// Float converts a number, or a string that holds one.
func (o *operand) Float() (float64, bool) {
	if o.kind != text || len(o.text) > maxNumberBytes {
		return o.number, o.kind == number
	}
	f, err := strconv.ParseFloat(string(o.text), 64)
	return f, err == nil
}

// Function is a function that an Expression can call. Call must not retain the slice of arguments.
type Function struct {
	MinArgs, MaxArgs int
	Call             func(args []Value) (Value, error)
}

// Expression is an expression in the dialect of search indexes, which has @fields, functions, ^ for powers, and ordered strings.
// It is immutable once compiled.
type Expression struct {
	program []instruction
	calls   []call
}

type call struct {
	Function
	args int
}

// searchDialect is the additional state of a parser for an Expression.
type searchDialect struct {
	column    func(name string) (int, error)
	functions map[string]Function
	params    map[string][]byte
	calls     []call
}

// Compile parses source. column gives the position of a field in the rows that Eval receives. $name is a string from params.
func (e *Expression) Compile(source []byte, column func(string) (int, error), functions map[string]Function, params map[string][]byte) error {
	if len(source) > MaxBytes {
		return errTooLong
	}
	p := parser{Filter: &Filter{}, rest: source, search: &searchDialect{column: column, functions: functions, params: params}}
	if p.expression(0, 0) && len(p.skipSpace()) == 0 {
		e.program, e.calls = p.program, p.search.calls
	} else if p.err == nil {
		return fmt.Errorf("Syntax error at offset %d near '%.64s'", len(source)-len(p.rest), p.rest)
	}
	return p.err
}

func (p *parser) identifier() string {
	var name []byte
	for ; len(p.rest) > 0; p.rest = p.rest[1:] {
		if c := p.rest[0]; c == '\\' && len(p.rest) > 1 {
			p.rest = p.rest[1:]
		} else if !isLetter(c) && !isDigit(c) && c != '_' && c != '.' && c < 0x80 {
			break
		}
		name = append(name, p.rest[0])
	}
	return string(name)
}

func (p *parser) searchOperand(depth int) (step instruction, ok bool) {
	switch {
	case p.accept("@"):
		step.op = opField
		step.field, p.err = p.search.column(p.identifier())
		return step, p.err == nil
	case p.accept("$"):
		param, found := p.search.params[p.identifier()]
		return instruction{literal: textual(param)}, found
	case p.accept("-"):
		p.program = append(p.program, instruction{literal: numeric(0)})
		return instruction{op: opSubtract}, p.unary(depth + 1)
	case p.accept("+"):
		p.program = append(p.program, instruction{literal: numeric(0)})
		return instruction{op: opAdd}, p.unary(depth + 1)
	case p.accept("inf"):
		return instruction{literal: numeric(math.Inf(1))}, true
	case p.accept("NULL") || p.accept("null"):
		return step, true
	case len(p.rest) > 0 && isLetter(p.rest[0]):
		return p.call(depth)
	}
	step.literal, ok = p.scalar()
	var unescaped []byte
	for s := step.literal.text; len(s) > 0; s = s[1:] {
		if s[0] == '\\' && len(s) > 1 && !isLetter(s[1]) {
			s = s[1:]
		}
		unescaped = append(unescaped, s[0])
	}
	step.literal.text = unescaped
	return step, ok
}

func (p *parser) call(depth int) (step instruction, ok bool) {
	name := p.identifier()
	if !p.accept("(") {
		return step, false
	}
	c := call{Function: p.search.functions[strings.ToLower(name)]}
	if c.Call == nil {
		p.err = fmt.Errorf("Unknown function name '%.64s'", name)
		return step, false
	}
	for ; !p.accept(")"); c.args++ {
		if c.args > 0 && !p.accept(",") || !p.expression(0, depth+1) {
			return step, false
		}
	}
	if c.args < c.MinArgs || c.args > c.MaxArgs {
		p.err = fmt.Errorf("Function '%s' expects between %d and %d arguments, but got %d", name, c.MinArgs, c.MaxArgs, c.args)
		return step, false
	}
	p.search.calls = append(p.search.calls, c)
	return instruction{op: opCall, field: len(p.search.calls) - 1}, true
}

// Eval computes the expression for a row, with scratch as its stack. It reports its work to spend, and stops if that fails.
func (e *Expression) Eval(row []Value, scratch *[]Value, spend func(steps int) error) (Value, error) {
	const maxComputedBytes = 64 << 20
	stack, computed := (*scratch)[:0], 0
	for i := 0; i < len(e.program); i++ {
		var err error
		switch step, top := &e.program[i], len(stack)-1; step.op {
		case opLiteral:
			stack = append(stack, step.literal)
		case opField:
			stack = append(stack, row[step.field])
		case opNot:
			stack[top] = boolean(!stack[top].truth())
		case opSkip:
			if left := stack[top].truth(); left == (e.program[step.field].op == opOr) {
				stack[top], i = boolean(left), step.field
			}
		case opCall:
			c := &e.calls[step.field]
			var result Value
			result, err = c.Call(stack[len(stack)-c.args:])
			stack = append(stack[:len(stack)-c.args], result)
			computed += len(result.text) + 64*len(result.items)
			if computed > maxComputedBytes {
				err = fmt.Errorf("an expression may compute at most %d bytes per row", maxComputedBytes)
			}
		default:
			stack[top-1], err = applySearch(step.op, &stack[top-1], &stack[top])
			stack = stack[:top]
		}
		if last := &stack[len(stack)-1]; err == nil {
			err = spend(stepsPerInstruction + len(last.text) + len(last.items))
		}
		if err != nil {
			return Value{}, err
		}
	}
	*scratch = stack
	return stack[0], nil
}

// applySearch is apply without the conversion of other values to 0. Arithmetic on null gives null.
func applySearch(op opcode, a, b *operand) (operand, error) {
	var x, y operand
	switch comparison := op >= opEqual && op <= opGreaterEqual; {
	case op == opOr || op == opAnd || op == opIn:
		return apply(op, a, b), nil
	case comparison && (a.kind == text && b.kind == text || a.IsNull() && b.IsNull()):
		x, y = numeric(float64(bytes.Compare(a.text, b.text))), numeric(0)
	default:
		f, okA := a.Float()
		g, okB := b.Float()
		switch {
		case okA && okB:
			x, y = numeric(f), numeric(g)
		case comparison:
			return boolean(op == opNotEqual), nil
		case a.IsNull() || b.IsNull():
			return operand{}, nil
		default:
			return operand{}, fmt.Errorf("Could not convert value to a number")
		}
	}
	return apply(op, &x, &y), nil
}
