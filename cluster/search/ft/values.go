package ft

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
	"unsafe"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/expr"
)

const valueBytes = int(unsafe.Sizeof(expr.Value{}))

func valuesSize(values []expr.Value) (n int) {
	for i := range values {
		n += valueBytes + len(values[i].Bytes())
		if values[i].IsList() {
			n += valuesSize(values[i].Items())
		}
	}
	return n
}

func typedValue(s []byte, numeric bool) expr.Value {
	if numeric {
		if f, ok := parseNumber(string(s)); ok {
			return expr.Number(f)
		}
	}
	return expr.Text(s)
}

func boolean(b bool) expr.Value {
	if b {
		return expr.Number(1)
	}
	return expr.Number(0)
}

// The kinds of values, in their sort order. The numbers are part of the encoding.
const (
	numberValue = iota
	textValue
	listValue
	nullValue
)

func kindOf(v *expr.Value) int {
	switch {
	case v.IsNumber():
		return numberValue
	case v.IsText():
		return textValue
	case v.IsList():
		return listValue
	}
	return nullValue
}

// floatOf returns NaN for a value that is not a number.
func floatOf(v *expr.Value) float64 {
	if f, ok := v.Float(); ok {
		return f
	}
	return math.NaN()
}

// compareValues is a total order, with null last in both directions.
func compareValues(a, b *expr.Value, descending bool) int {
	if descending && !a.IsNull() && !b.IsNull() {
		a, b = b, a
	}
	switch kind := kindOf(a); {
	case kind != kindOf(b):
		return kind - kindOf(b)
	case kind == numberValue:
		return cmp.Compare(floatOf(a), floatOf(b))
	case kind == listValue:
		x, y := a.Items(), b.Items()
		for i := range min(len(x), len(y)) {
			if order := compareValues(&x[i], &y[i], false); order != 0 {
				return order
			}
		}
		return len(x) - len(y)
	}
	return bytes.Compare(a.Bytes(), b.Bytes())
}

// textOf formats a scalar. As in RediSearch, a fraction has 12 significant digits.
func textOf(v *expr.Value) []byte {
	if !v.IsNumber() {
		return v.Bytes()
	}
	switch f := floatOf(v); {
	case math.IsNaN(f):
		return []byte("nan")
	case math.IsInf(f, 0):
		return resp.AppendDouble(nil, f)
	case f == math.Trunc(f) && math.Abs(f) < 1<<63:
		return strconv.AppendInt(nil, int64(f), 10)
	default:
		return strconv.AppendFloat(nil, f, 'g', 12, 64)
	}
}
