package value

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/jsondoc"
	"github.com/sextantdb/sextant/store/internal/pool"
)

var jsonDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "ReJSON-RL",
		View: View{
			Length: "JSON.DEBUG LENGTH", Unit: "item", Read: "JSON.DEBUG ITEMS", Paging: ByRank,
			Columns: []string{"Index", "Path", "Value"},
		},
	},
	operations:   jsonType{},
	redisType:    redisModuleType,
	compressible: true,
}

type jsonType struct{}

func (jsonType) compactLen(_ Encoding, payload []byte) int { return JSONLen(jsondoc.Packed(payload)) }

func (jsonType) blocks(o Object) pool.Collection {
	if j, ok := o.(*LargeJSON); ok {
		return &j.Doc
	}
	return nil
}

// repack does nothing, because a large document has kilobytes of blocks per header.
func (jsonType) repack(o Object) Object { return o }

func (jsonType) digest(v *Value, d digester) {
	d.add(binary.BigEndian.AppendUint64(nil, v.JSONRoot().Hash()))
}

func (jsonType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	root, r := v.JSONRoot(), jsonRebuilder{e: e}
	path := []byte("$")
	e.begin("JSON.SET")
	e.add(path)
	text, complete := r.print(root, path)
	e.add(text)
	if complete || root.Kind() == JSONString {
		e.parts = v.Parts()
	}
	e.flush()
	if !complete {
		r.fill(root, path, 1)
	}
}

// AppendJSONPath extends a path by one entry of a container: the member name, or the element index if name is nil.
func AppendJSONPath(path, name []byte, index int) []byte {
	if name != nil {
		return jsondoc.AppendName(path, name)
	}
	return append(strconv.AppendInt(append(path, '['), int64(index), 10), ']')
}

// maxPiecePath bounds the paths in rebuilding commands, which repeat the path for each member. An object that would need a
// longer path is sent whole.
const maxPiecePath = 4 << 10

// jsonRebuilder creates a large value empty and then fills it.
type jsonRebuilder struct {
	e       *CommandEncoder
	printer JSONPrinter
}

// print returns the text of v or, if v must be filled in pieces, that of an empty value. It is valid until the next call.
func (r *jsonRebuilder) print(v JSONNode, path []byte) (text []byte, complete bool) {
	p := &r.printer
	p.Buf, p.Limit = p.Buf[:0], PieceBytes/2
	p.Print(v)
	if !p.Full() {
		return p.Buf, true
	}
	switch {
	case v.Kind() == JSONString:
		return []byte(`""`), false
	case v.Kind() == JSONArray:
		return []byte(`[]`), false
	}
	for it := v.Entries(0); it.Next(); {
		if len(path)+len(it.Name) > maxPiecePath {
			p.Buf, p.Limit = p.Buf[:0], math.MaxInt
			p.Print(v)
			return p.Buf, true
		}
	}
	return []byte(`{}`), false
}

// fill adds the contents of v to the empty value at path. Each entry counts as the given number of parts.
func (r *jsonRebuilder) fill(v JSONNode, path []byte, parts int) {
	if v.Kind() == JSONString {
		r.fillString(v, path)
		return
	}
	e, pending := r.e, false
	flush := func() {
		if pending {
			e.flush()
		}
		pending = false
	}
	child := slices.Clone(path)
	for i, it := 0, v.Entries(0); e.err == nil && it.Next(); i++ {
		child = AppendJSONPath(child[:len(path)], it.Name, i)
		text, complete := r.print(it.Value, child)
		if len(e.argv) >= PieceWords || len(e.buf)+len(e.key)+len(child)+len(text) > PieceBytes {
			flush()
		}
		switch {
		case it.Name != nil && pending:
			e.add(e.key, child)
		case it.Name != nil:
			e.begin("JSON.MSET") // JSON.MERGE would drop nulls
			e.add(child)
		case !pending:
			e.begin("JSON.ARRAPPEND")
			e.add(path)
		}
		e.add(text)
		e.parts, pending = e.parts+parts, true
		if !complete {
			flush()
			r.fill(it.Value, child, 0)
		}
	}
	flush()
}

func (r *jsonRebuilder) fillString(v JSONNode, path []byte) {
	e := r.e
	for segment := range v.Segments {
		e.begin("JSON.STRAPPEND")
		e.add(path)
		e.extend(jsondoc.AppendQuoted(e.buf, segment))
		e.flush()
		if e.err != nil {
			return
		}
	}
}
