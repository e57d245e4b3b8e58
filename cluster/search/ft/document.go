package ft

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"unsafe"

	"github.com/sextantdb/sextant/resp/command/expr"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Source is the value of a key. It is valid only under the key's lock.
type Source struct {
	Type      value.Type
	Hash      value.HashView // if Type is value.Hash
	JSON      value.JSONNode // if Type is value.JSON
	ExpiresAt int64          // in Unix milliseconds; 0 for never
}

// locator names a field of a hash, or values of a JSON document.
type locator struct {
	name []byte
	path *value.JSONPath // nil if it may cache a regular expression, in which case goroutines cannot share it
}

func newLocator(name string, isJSON bool) (locator, error) {
	l := locator{name: []byte(name)}
	if isJSON {
		path := new(value.JSONPath)
		if path.Compile(l.name) != nil {
			return l, fmt.Errorf("Invalid JSONPath '%.64s'", name)
		}
		if !strings.ContainsAny(name, "~(") {
			l.path = path
		}
	}
	return l, nil
}

func (l *locator) each(q *value.JSONQuery, root value.JSONNode, visit func(int, value.JSONNode)) error {
	path := l.path
	if path == nil {
		path = new(value.JSONPath)
		if err := path.Compile(l.name); err != nil {
			return err
		}
	}
	_, err := q.Each(root, path, visit)
	return err
}

// Document is a copy of what an index needs from a key. The zero value is ready for Extract.
type Document struct {
	failure
	key       []byte
	slot      slot.Slot
	exists    bool
	added     bool // see Added
	expiresAt int64
	staleAt   int64 // when the first indexed hash field expires, or 0
	// data holds the values in the form that a hash has them, each after its input in two bytes and its length in four.
	data []byte
}

const (
	valueHeader = 6
	emptyArray  = 1 << 15 // added to the input of a field that is present but has no values
)

// Bytes is the memory that the document holds.
func (doc *Document) Bytes() int64 {
	return int64(int(unsafe.Sizeof(*doc)) + cap(doc.key) + cap(doc.data))
}

func (doc *Document) fits(n int) bool {
	if doc.err == nil && len(doc.data)+n > MaxDocumentBytes {
		doc.fail(errLimit("the size of the indexed fields in bytes", MaxDocumentBytes))
	}
	return doc.err == nil
}

func (doc *Document) add(input int, v []byte) {
	if doc.fits(len(v)) {
		doc.data = binary.LittleEndian.AppendUint16(doc.data, uint16(input))
		doc.data = append(binary.LittleEndian.AppendUint32(doc.data, uint32(len(v))), v...)
	}
}

// values yields each value with its input.
func (doc *Document) values(yield func(int, []byte) bool) {
	for b := doc.data; len(b) > 0; {
		end := valueHeader + binary.LittleEndian.Uint32(b[2:])
		if !yield(int(binary.LittleEndian.Uint16(b)), b[valueHeader:end]) {
			return
		}
		b = b[end:]
	}
}

func (doc *Document) first(input int) []byte {
	for i, v := range doc.values {
		if i == input {
			return v
		}
	}
	return nil
}

// Extract replaces doc with a copy of a key's indexed values. It leaves parsing to Index.Put, which needs no lock of the store.
func (d *Definition) Extract(doc *Document, key []byte, s slot.Slot, src Source) {
	*doc = Document{key: append(doc.key[:0], key...), slot: s, expiresAt: max(src.ExpiresAt, 0), data: doc.data[:0]}
	switch {
	case d.JSON && src.Type == value.JSON:
		doc.exists = true
		var q value.JSONQuery
		q.Allow(src.JSON)
		for i := range d.inputs {
			doc.fail(d.inputs[i].each(&q, src.JSON, func(_ int, v value.JSONNode) { d.extractJSON(doc, i, v, false) }))
		}
	case !d.JSON && src.Type == value.Hash:
		doc.exists = true
		var scratch [20]byte
		timed := src.Hash.NextExpiry() != value.Never
		for i, l := range d.inputs {
			if v, ok := src.Hash.Get(l.name, scratch[:0]); ok {
				doc.add(i, v)
			}
			if timed {
				if at, _ := src.Hash.ExpiresAt(l.name); at > 0 {
					doc.staleAt = min(cmp.Or(doc.staleAt, at), at)
				}
			}
		}
	}
}

func isJSONNumber(v value.JSONNode) bool { return v.Kind()&(value.JSONInteger|value.JSONFloat) != 0 }

func (d *Definition) extractJSON(doc *Document, input int, v value.JSONNode, nested bool) {
	t, isField := Tag, input < len(d.Fields)
	if isField {
		t = d.Fields[input].Type
	}
	var scratch [32]byte
	switch kind := v.Kind(); {
	case kind == value.JSONNull || doc.err != nil:
	case kind == value.JSONArray && t == Vector:
		blob, err := d.Fields[input].vector.fromJSON(v)
		doc.fail(err)
		doc.add(input, blob)
	case kind == value.JSONArray && !nested:
		if v.Len() == 0 {
			doc.add(input|emptyArray, nil)
		}
		for it := v.Entries(0); doc.err == nil && it.Next(); {
			d.extractJSON(doc, input, it.Value, true)
		}
	case kind == value.JSONString && t != Numeric && t != Vector:
		if doc.fits(v.Len()) {
			doc.add(input, v.Text())
		}
	case kind == value.JSONBool && t == Tag:
		doc.add(input, strconv.AppendBool(scratch[:0], v.Bool()))
	case isJSONNumber(v) && (t == Numeric || !isField):
		doc.add(input, strconv.AppendFloat(scratch[:0], v.Float(), 'g', -1, 64))
	case isField:
		doc.fail(fmt.Errorf("Invalid JSON type: %s cannot be indexed as %s", kind, t))
	}
}

// Includes reports whether a key with this value is a document of the index, and how many bytes it examined.
func (d *Definition) Includes(key []byte, src Source) (included bool, examined int) {
	var doc Document
	d.Extract(&doc, key, 0, src)
	return d.Covers(key) && d.admits(&doc), len(doc.key) + len(doc.data)
}

// admits reports whether a document belongs in the index. If it is invalid, doc.err says why.
func (d *Definition) admits(doc *Document) bool {
	if !doc.exists || doc.err != nil || d.filterText != "" && !d.passesFilter(doc) {
		return false
	}
	for i, v := range doc.values {
		if i >= len(d.Fields) {
			continue
		}
		switch f := &d.Fields[i]; f.Type {
		case Numeric, Geo:
			if _, ok := f.number(v); !ok {
				doc.fail(fmt.Errorf("Invalid %s value: '%.64s'", strings.ToLower(f.Type.String()), v))
			}
		case Vector:
			doc.fail(f.vector.check(v))
		case Text, Tag:
		}
	}
	return doc.err == nil
}

func (d *Definition) passesFilter(doc *Document) bool {
	const maxSteps = 16 * MaxDocumentBytes
	columns := make([]expr.Value, 1+len(d.inputs))
	columns[0] = expr.Text(doc.key)
	for i, v := range doc.values {
		if i < len(d.inputs) && columns[1+i].IsNull() {
			columns[1+i] = typedValue(v, i < len(d.Fields) && d.Fields[i].Type == Numeric)
		}
	}
	spent := 0
	result, err := d.filter.Eval(columns, new([]expr.Value), func(steps int) error {
		spent += steps
		if spent > maxSteps {
			return errLimit("the work of FILTER", maxSteps)
		}
		return nil
	})
	doc.fail(err)
	return result.IsTrue()
}

// number parses the value of a numeric field, or converts a location to its geohash.
func (f *Field) number(v []byte) (float64, bool) {
	if f.Type == Numeric {
		return parseNumber(string(v))
	}
	p, ok := parsePoint(v)
	return value.GeoScore(p), ok
}

func parsePoint(v []byte) (value.GeoPoint, bool) {
	i := bytes.IndexAny(v, ", ")
	lon, okLon := parseNumber(string(v[:max(i, 0)]))
	lat, okLat := parseNumber(string(bytes.TrimSpace(v[i+1:])))
	p := value.GeoPoint{Lon: lon, Lat: lat}
	return p, okLon && okLat && p.Valid()
}

// Len is the size of the key and the indexed values.
func (doc *Document) Len() int { return len(doc.key) + len(doc.data) }

// Added reports whether Put or PutAll has indexed the document under a key that had none.
func (doc *Document) Added() bool { return doc.added }
