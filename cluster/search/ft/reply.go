package ft

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/expr"
)

// layout says which columns a client receives.
type layout struct {
	search, noContent, sortKeys bool
	score, sortKey, content     int // columns, or -1
	outputs                     []output
}

type output struct {
	name     string
	column   int
	nullable bool // null is sent instead of being left out
}

func (l *layout) find(name string) int {
	return slices.IndexFunc(l.outputs, func(o output) bool { return o.name == name })
}

// Answer is the complete result of a command. It is not safe for concurrent use.
type Answer struct {
	layout
	total int
	rows  []row
	bytes int
}

// Len is the number of rows that have not been written.
func (a *Answer) Len() int { return len(a.rows) }

// Bytes is the memory of those rows.
func (a *Answer) Bytes() int64 { return int64(a.bytes) }

// Write writes a reply with all remaining rows.
func (a *Answer) Write(w *resp.Writer) { a.WriteNext(w, len(a.rows)) }

// WriteNext writes a reply with up to n rows, and discards them.
func (a *Answer) WriteNext(w *resp.Writer, n int) {
	rows, parts := a.rows[:min(n, len(a.rows))], 0
	for _, present := range [...]bool{a.search, a.score >= 0, a.sortKeys, !a.noContent} {
		if present {
			parts++
		}
	}
	if w.Proto == 3 {
		w.Map(5)
		label(w, "attributes").Array(0)
		label(w, "format").Simple("STRING")
		label(w, "results").Array(len(rows))
	} else {
		w.Array(1 + parts*len(rows))
		w.Int(int64(a.total))
	}
	for i := range rows {
		a.writeRow(w, &rows[i], parts)
		a.bytes -= rows[i].size()
	}
	if w.Proto == 3 {
		label(w, "total_results").Int(int64(a.total))
		label(w, "warning").Array(0)
	}
	clear(rows)
	a.rows = a.rows[len(rows):]
}

// label writes a name that only RESP3 has.
func label(w *resp.Writer, name string) *resp.Writer {
	if w.Proto == 3 {
		w.Simple(name)
	}
	return w
}

func (l *layout) writeRow(w *resp.Writer, r *row, parts int) {
	if w.Proto == 3 {
		w.Map(parts + 1)
	}
	if l.search {
		label(w, "id").Bulk(r.key)
	}
	if l.score >= 0 {
		label(w, "score").Double(floatOf(&r.values[l.score]))
	}
	if l.sortKeys {
		label(w, "sortkey")
		if l.sortKey < 0 || r.values[l.sortKey].IsNull() {
			w.Null()
		} else if v := &r.values[l.sortKey]; v.IsNumber() {
			w.Bulk(resp.AppendDouble([]byte("#"), floatOf(v)))
		} else {
			w.Bulk(append([]byte("$"), v.Bytes()...))
		}
	}
	if !l.noContent {
		l.writeFields(label(w, "extra_attributes"), r)
	}
	if w.Proto == 3 {
		label(w, "values").Array(0)
	}
}

func (l *layout) writeFields(w *resp.Writer, r *row) {
	n := 0
	l.eachField(r, func([]byte, *expr.Value) { n++ })
	w.Map(n)
	l.eachField(r, func(name []byte, v *expr.Value) {
		w.Bulk(name)
		writeValue(w, v)
	})
}

func (l *layout) eachField(r *row, visit func(name []byte, v *expr.Value)) {
	for _, o := range l.outputs {
		if v := &r.values[o.column]; o.nullable || !v.IsNull() {
			visit([]byte(o.name), v)
		}
	}
	if l.content >= 0 {
		for pairs := r.values[l.content].Items(); len(pairs) >= 2; pairs = pairs[2:] {
			if l.find(string(pairs[0].Bytes())) < 0 {
				visit(pairs[0].Bytes(), &pairs[1])
			}
		}
	}
}

func writeValue(w *resp.Writer, v *expr.Value) {
	switch items := v.Items(); {
	case v.IsNull():
		w.Null()
	case v.IsList():
		w.Array(len(items))
		for i := range items {
			writeValue(w, &items[i])
		}
	default:
		w.Bulk(textOf(v))
	}
}
