package ft

import (
	"encoding/binary"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/expr"
)

// codecVersion is the first byte of encoded statistics and results. Both sides derive the columns from the command, so a change
// in how a command is planned also needs a new version.
const codecVersion = 1

const errEncoding resp.Error = "ERR a shard sent an invalid search result"

func appendInt(b []byte, n int) []byte { return binary.AppendUvarint(b, uint64(n)) }
func appendBytes(b, s []byte) []byte   { return append(appendInt(b, len(s)), s...) }

func appendFloat(b []byte, f float64) []byte {
	if f == 0 {
		f = 0 // equal values, such as 0 and -0, must have equal encodings
	} else if math.IsNaN(f) {
		f = math.NaN()
	}
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
}

func appendValue(b []byte, v *expr.Value) []byte {
	kind := kindOf(v)
	b = append(b, byte(kind))
	switch kind {
	case numberValue:
		b = appendFloat(b, floatOf(v))
	case textValue:
		b = appendBytes(b, v.Bytes())
	case listValue:
		b = appendValues(b, v.Items())
	}
	return b
}

func appendValues(b []byte, values []expr.Value) []byte {
	b = appendInt(b, len(values))
	for i := range values {
		b = appendValue(b, &values[i])
	}
	return b
}

// decoder reads what the append functions write. Its results alias the input, and are zero after an error.
type decoder struct {
	failure
	rest         []byte
	depth, items int
}

func (d *decoder) require(ok bool) bool {
	if !ok {
		d.fail(errEncoding)
		d.rest = nil
	}
	return d.err == nil
}

func (d *decoder) integer(limit int) int {
	n, size := binary.Uvarint(d.rest)
	if !d.require(size > 0 && n <= uint64(limit)) {
		return 0
	}
	d.rest = d.rest[size:]
	return int(n)
}

func (d *decoder) take(n int) (s []byte) {
	if d.require(n <= len(d.rest)) {
		s, d.rest = d.rest[:n:n], d.rest[n:]
	}
	return s
}

func (d *decoder) text() []byte { return d.take(d.integer(len(d.rest))) }

func (d *decoder) float() float64 {
	if b := d.take(8); b != nil {
		return math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	return 0
}

func (d *decoder) value() expr.Value {
	switch d.integer(nullValue) {
	case numberValue:
		return expr.Number(d.float())
	case textValue:
		return expr.Text(d.text())
	case listValue:
		return expr.List(d.values())
	}
	return expr.Value{}
}

func (d *decoder) values() []expr.Value {
	d.depth++
	d.require(d.depth <= MaxColumns)
	values := make([]expr.Value, d.integer(min(len(d.rest), MaxResultBytes/valueBytes-d.items)))
	d.items += len(values)
	for i := range values {
		values[i] = d.value()
	}
	d.depth--
	return values
}

// Encode returns the argument of DecodeStats.
func (s *Stats) Encode() []byte {
	b := appendInt(appendInt(appendInt([]byte{codecVersion}, s.docs), s.words), len(s.terms))
	for term, n := range s.terms {
		b = appendInt(appendBytes(b, []byte(term)), n)
	}
	return b
}

// DecodeStats reads statistics from another node.
func DecodeStats(b []byte) (*Stats, error) {
	d := decoder{rest: b}
	d.require(d.integer(unlimited) == codecVersion)
	s := &Stats{docs: d.integer(unlimited), words: d.integer(unlimited), terms: map[string]int{}}
	for n := d.integer(len(b)); n > 0 && d.err == nil; n-- {
		term := string(d.text())
		s.terms[term] = d.integer(unlimited)
	}
	d.require(len(d.rest) == 0)
	return s, d.err
}

// Encode returns the argument of Request.DecodeResult.
func (r *Result) Encode() []byte {
	b := []byte{codecVersion, 0}
	if r.single {
		b[1] = 1
	}
	b = appendInt(appendInt(b, r.total), len(r.rows))
	for _, each := range r.rows {
		b = appendValues(appendBytes(b, each.key), each.values)
	}
	return b
}

// DecodeResult reads another node's result of the same command. The result aliases b.
func (r *Request) DecodeResult(b []byte) (*Result, error) {
	d := decoder{rest: b}
	d.require(d.integer(unlimited) == codecVersion)
	result := &Result{single: d.integer(1) == 1, total: d.integer(unlimited)}
	width := len(r.columns)
	if g := r.phases[0].grouping; g != nil && !result.single {
		width = len(g.reducers)
	}
	for n := d.integer(len(b)); n > 0 && d.err == nil; n-- {
		next := row{key: d.text(), values: d.values()}
		d.require(len(next.values) == width)
		result.rows = append(result.rows, next)
	}
	d.require(len(d.rest) == 0)
	return result, d.err
}
