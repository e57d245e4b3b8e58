package filter

import (
	"bytes"
	"encoding/json/jsontext"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/internal/work"
)

// The costs of an evaluation in steps, and the allowance for each object and each of its bytes.
const (
	stepsPerInstruction          = 4
	stepsPerConversion           = 32 // from a string to a number
	stepsPerObject, stepsPerByte = 1024, 4
)

const errTooManyItems resp.Error = "ERR FILTER may read at most 262144 array items of an element"

type kind uint8

const (
	missing kind = iota
	null
	number
	text
	list
)

type operand struct {
	kind   kind
	number float64 // 0 unless kind is number
	text   []byte
	items  []operand
	index  *index // of a literal list
}

// index finds the items of a list in constant time, with the result of operand.equal.
type index struct {
	texts   map[string]bool
	numbers map[float64]bool // true if an item that is not a string has the value
	null    bool
}

func newIndex(items []operand) *index {
	x := &index{texts: map[string]bool{}, numbers: map[float64]bool{}}
	for _, item := range items {
		if item.kind == null {
			x.null = true
			continue
		}
		if item.kind == text {
			x.texts[string(item.text)] = true
		}
		f := item.float()
		x.numbers[f] = x.numbers[f] || item.kind != text
	}
	return x
}

func (x *index) has(o *operand) bool {
	if o.kind == null {
		return x.null
	}
	notText, found := x.numbers[o.float()]
	if o.kind == text {
		return notText || x.texts[string(o.text)]
	}
	return found
}

func numeric(f float64) operand { return operand{kind: number, number: f} }
func textual(s []byte) operand  { return operand{kind: text, text: s} }

func boolean(b bool) operand {
	if b {
		return numeric(1)
	}
	return numeric(0)
}

// maxNumberBytes is the length of the longest string that converts to a number.
const maxNumberBytes = 255

// float converts to a number. Anything but a number or a string that holds one is 0.
func (o *operand) float() float64 {
	if o.kind != text || len(o.text) > maxNumberBytes {
		return o.number
	}
	f, _ := strconv.ParseFloat(string(bytes.TrimLeft(o.text, " \t\r\n")), 64)
	return f
}

func (o *operand) truth() bool { return o.number != 0 || len(o.text) > 0 || o.kind == list }

func (o *operand) equal(other *operand) bool {
	switch {
	case o.kind == text && other.kind == text:
		return bytes.Equal(o.text, other.text)
	case o.kind == null || other.kind == null:
		return o.kind == other.kind
	}
	return o.float() == other.float()
}

func (o *operand) contains(part *operand) bool {
	if o.kind == text {
		return part.kind == text && bytes.Contains(o.text, part.text)
	}
	if o.index != nil {
		return o.index.has(part)
	}
	return slices.ContainsFunc(o.items, func(item operand) bool { return item.equal(part) })
}

// steps estimates the cost of comparing or converting a scalar.
func (o *operand) steps() int64 {
	switch {
	case o.kind != text:
		return 1
	case len(o.text) > maxNumberBytes:
		return int64(len(o.text) / 4)
	}
	return stepsPerConversion + int64(len(o.text))
}

// operatorSteps estimates the cost of apply.
func operatorSteps(op opcode, a, b *operand) int64 {
	steps := a.steps() + b.steps()
	switch {
	case op == opIn && b.index == nil:
		for i := range b.items {
			if item := &b.items[i]; item.kind == a.kind { // no conversion
				steps += 2 + int64(len(item.text)/16)
			} else {
				steps += a.steps() + item.steps()
			}
		}
	case op == opModulo: // math.Mod loops over the bits of the quotient
		_, dividend := math.Frexp(a.float())
		_, divisor := math.Frexp(b.float())
		steps += 2 * int64(max(dividend-divisor, 0))
	case op == opPower:
		steps += stepsPerConversion
	case (op == opEqual || op == opNotEqual) && a.kind == b.kind:
		steps = int64(len(a.text) / 16)
	}
	return steps
}

// Filter is a compiled expression for one search. It is not safe for concurrent use.
type Filter struct {
	program []instruction
	fields  map[string]int // indexes of values
	budget  work.Budget    // of all calls of Match

	// The rest is scratch memory for Match.
	values, stack, items []operand
	strings              []byte
	input                bytes.Reader
	decoder              jsontext.Decoder
}

// Match reports whether the expression is true for a JSON object. It is false if a field that it names is missing, is an object, or
// is an array that contains an array or an object. An error is a reply for the client.
func (f *Filter) Match(object []byte) (bool, error) {
	f.budget.Allow(stepsPerObject + stepsPerByte*int64(len(object)))
	if !f.budget.Spend(stepsPerInstruction * int64(len(f.program))) {
		return false, work.ErrLimit
	}
	if len(f.fields) > 0 && !f.readFields(object) {
		if len(f.items) > MaxItems {
			return false, errTooManyItems
		}
		return false, nil
	}
	stack := f.stack[:0]
	for i := range f.program {
		switch step, top := &f.program[i], len(stack)-1; step.op {
		case opLiteral:
			stack = append(stack, step.literal)
		case opField:
			stack = append(stack, f.values[step.field])
		case opNot:
			stack[top] = boolean(!stack[top].truth())
		default:
			if !f.budget.Spend(operatorSteps(step.op, &stack[top-1], &stack[top])) {
				return false, work.ErrLimit
			}
			stack[top-1] = apply(step.op, &stack[top-1], &stack[top])
			stack = stack[:top]
		}
	}
	f.stack = stack
	return stack[0].truth(), nil
}

func apply(op opcode, a, b *operand) operand {
	switch op {
	case opOr:
		return boolean(a.truth() || b.truth())
	case opAnd:
		return boolean(a.truth() && b.truth())
	case opEqual:
		return boolean(a.equal(b))
	case opNotEqual:
		return boolean(!a.equal(b))
	case opIn:
		return boolean(b.contains(a))
	case opLess:
		return boolean(a.float() < b.float())
	case opLessEqual:
		return boolean(a.float() <= b.float())
	case opGreater:
		return boolean(a.float() > b.float())
	case opGreaterEqual:
		return boolean(a.float() >= b.float())
	case opAdd:
		return numeric(a.float() + b.float())
	case opSubtract:
		return numeric(a.float() - b.float())
	case opMultiply:
		return numeric(a.float() * b.float())
	case opDivide:
		return numeric(a.float() / b.float())
	case opModulo:
		return numeric(math.Mod(a.float(), b.float()))
	case opPower:
		return numeric(math.Pow(a.float(), b.float()))
	default:
		panic("filter: not a binary operator")
	}
}

var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// readFields fills f.values. It reads only as far as the last field that it needs, and the first of duplicate fields counts.
func (f *Filter) readFields(object []byte) bool {
	clear(f.values)
	f.items, f.strings = f.items[:0], f.strings[:0]
	f.input.Reset(object)
	d := &f.decoder
	d.Reset(&f.input, lenient...)
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return false
	}
	for needed := len(f.values); needed > 0; {
		if d.PeekKind() != '"' {
			return false
		}
		name := f.readScalar()
		if i, wanted := f.fields[string(name.text)]; name.kind == text && wanted && f.values[i].kind == missing {
			f.values[i] = f.readValue()
			if f.values[i].kind == missing {
				return false
			}
			needed--
		} else if name.kind != text || d.SkipValue() != nil {
			return false
		}
	}
	return true
}

func (f *Filter) readValue() operand {
	d, first := &f.decoder, len(f.items)
	if d.PeekKind() != '[' {
		return f.readScalar()
	}
	_, _ = d.ReadToken() // the bracket that PeekKind saw
	for d.PeekKind() != ']' {
		item := f.readScalar()
		if item.kind == missing {
			return item
		}
		f.items = append(f.items, item)
		if len(f.items) > MaxItems {
			return operand{}
		}
	}
	_, _ = d.ReadToken()
	return operand{kind: list, items: f.items[first:]}
}

func (f *Filter) readScalar() operand {
	raw, err := f.decoder.ReadValue()
	if err != nil {
		return operand{}
	}
	switch raw.Kind() {
	case 'n':
		return operand{kind: null}
	case 't', 'f':
		return boolean(raw.Kind() == 't')
	case '0':
		n, _ := strconv.ParseFloat(string(raw), 64) // infinite if it is out of range
		return numeric(n)
	case '"':
		first := len(f.strings)
		if bytes.IndexByte(raw, '\\') < 0 {
			f.strings = append(f.strings, raw[1:len(raw)-1]...)
		} else {
			f.strings, _ = jsontext.AppendUnquote(f.strings, raw) // replaces invalid UTF-8
		}
		return textual(f.strings[first:])
	default:
		return operand{}
	}
}
