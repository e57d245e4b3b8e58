package filter

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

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
	return slices.ContainsFunc(o.items, func(item operand) bool { return item.equal(part) })
}

// Filter is a compiled expression. It is not safe for concurrent use.
type Filter struct {
	program []instruction
	fields  map[string]int // indexes of values

	// The rest is scratch memory for Match.
	values, stack, items []operand
	strings              []byte
	input                bytes.Reader
	decoder              jsontext.Decoder
}

// Match reports whether the expression is true for a JSON object. It is false if a field that it names is missing, is an object, or
// is an array that contains an array or an object.
func (f *Filter) Match(object []byte) bool {
	if len(f.fields) > 0 && !f.readFields(object) {
		return false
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
			stack[top-1] = apply(step.op, &stack[top-1], &stack[top])
			stack = stack[:top]
		}
	}
	f.stack = stack
	return stack[0].truth()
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
			if f.values[i] = f.readValue(); f.values[i].kind == missing {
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
