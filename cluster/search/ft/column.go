package ft

import (
	"bytes"
	"math"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/resp/command/expr"
	"github.com/sextantdb/sextant/store/value"
)

type columnKind uint8

const (
	computedColumn columnKind = iota // by APPLY or REDUCE
	absentColumn                     // a name that no JSON document has
	keyColumn
	scoreColumn
	distanceColumn
	indexedColumn
	// The other kinds are read from the store.
	loadedColumn  // the first value, as a number if it is one
	displayColumn // the text that a client receives
	contentColumn // a list of all names and values of a hash
)

// column is a position in the rows of a request. Each has one source, so its value never changes within a row.
type column struct {
	kind   columnKind
	field  *Field // nil if it is not in the schema
	source locator
	vector *vectorQuery
}

type row struct {
	key    []byte // of the document or the group; it breaks ties
	values []expr.Value
	hit    hit // only within Run
}

func (r *row) size() int { return int(unsafe.Sizeof(*r)) + len(r.key) + valuesSize(r.values) }

func (e *execution) indexedValue(c *column, h *hit) expr.Value {
	switch {
	case c.kind == absentColumn:
	case c.kind == keyColumn:
		return expr.Text(h.key())
	case c.kind == scoreColumn:
		return expr.Number(h.score)
	case c.kind == distanceColumn && c.vector == e.request.knn:
		return expr.Number(h.distance)
	case c.kind == distanceColumn:
		if d, ok := e.ranges[c.vector].distances[string(h.key())]; ok {
			return expr.Number(d)
		}
	case c.field.Type == Numeric:
		if f, ok := h.view.numbers[fieldColumns+c.field.id].first(h.doc); ok {
			return expr.Number(f)
		}
	default:
		if s := h.view.sortKeys[c.field.id].at(h.doc); len(s) > 0 {
			return expr.Text(s[1:])
		}
	}
	return expr.Value{}
}

// loadColumns copies values under the key's lock.
func (e *execution) loadColumns(r *row, columns []int, src Source) {
	room := MaxResultBytes - e.held
	if src.Type == value.JSON {
		e.paths.Reset()
		e.paths.Allow(src.JSON)
	}
	for _, i := range columns {
		switch c := &e.request.columns[i]; {
		case c.kind < loadedColumn:
			continue
		case src.Type == value.JSON:
			r.values[i] = e.loadJSON(c, src.JSON, room)
		case c.kind == contentColumn:
			items, left := make([]expr.Value, 0, 2*min(src.Hash.Len(), MaxFields)), room
			src.Hash.Each(func(name, v []byte) bool {
				both := slices.Concat(name, v)
				items, left = append(items, expr.Text(both[:len(name)]), expr.Text(both[len(name):])), left-2*valueBytes-len(both)
				return left >= 0
			})
			r.values[i] = expr.List(items)
		default:
			var scratch [20]byte
			r.values[i] = expr.Value{}
			if v, ok := src.Hash.Get(c.source.name, scratch[:0]); ok {
				r.values[i] = typedValue(bytes.Clone(v), c.kind == loadedColumn && c.field != nil && c.field.Type == Numeric)
			}
		}
		size := valuesSize(r.values[i : i+1])
		room -= size
		if room < 0 {
			e.fail(ErrResultSize)
		}
		if e.spend(size) != nil {
			return
		}
	}
}

// loadJSON returns the first match of a path. From dialect 3, a client receives an array of all matches.
func (e *execution) loadJSON(c *column, root value.JSONNode, room int) (result expr.Value) {
	p, all := value.JSONPrinter{Limit: room}, c.kind == displayColumn && e.request.dialect >= 3
	e.fail(c.source.each(&e.paths, root, func(i int, v value.JSONNode) {
		if c.kind == loadedColumn && c.field != nil && c.field.Type != Vector && v.Kind() == value.JSONArray && e.request.dialect >= 3 && v.Len() > 0 {
			v = v.Element(0)
		}
		switch {
		case all:
			p.Buf = append(p.Buf, "[,"[min(i, 1)])
			p.Print(v)
		case i > 0 || v.Kind() == value.JSONNull:
		case v.Kind() == value.JSONString:
			result = expr.Text(bytes.Clone(v.Text()))
		case v.Kind() == value.JSONBool:
			result = boolean(v.Bool())
		case isJSONNumber(v) && (c.kind == loadedColumn || !v.Exact() && v.Float() == math.Trunc(v.Float())):
			result = expr.Number(v.Float())
		default:
			p.Print(v)
		}
	}))
	if len(p.Buf) == 0 {
		return result
	} else if all {
		p.Buf = append(p.Buf, ']')
	}
	return expr.Text(p.Buf)
}
