package value

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/pool"
)

var stringDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "string", SizesField: "strings_sizes",
		View: View{Length: "STRLEN", Unit: "byte", Read: "GETRANGE", Paging: ByOffset, Columns: []string{"Value"}},
	},
	operations:   stringType{},
	redisType:    0,
	compressible: true,
}

// stringType has no Object: the store holds and compacts the payload itself.
type stringType struct{}

func (stringType) blocks(Object) pool.Collection { return nil }
func (stringType) repack(o Object) Object        { return o }

func (stringType) compactLen(enc Encoding, payload []byte) int { return len(stringText(enc, payload)) }

// stringText returns a string as GET does.
func stringText(enc Encoding, payload []byte) []byte {
	if enc == Int {
		return strconv.AppendInt(nil, int64(binary.LittleEndian.Uint64(payload)), 10)
	}
	return payload
}

func (stringType) digest(v *Value, d digester) {
	text := stringText(v.Encoding, v.Payload)
	if d.exact() && len(text) > 16 && bytes.HasPrefix(text, []byte("HYLL")) { // bytes 8 to 15 of a HyperLogLog are a cache
		d.add(text[:8])
		text = text[16:]
	}
	d.add(text)
}

func (stringType) rebuild(v *Value, e *CommandEncoder) {
	if len(v.Payload) <= PieceBytes {
		e.begin("SET")
		if v.Encoding == Int {
			e.addInt(int64(binary.LittleEndian.Uint64(v.Payload)))
		} else {
			e.addStable(v.Payload)
		}
		if e.expireAt != 0 {
			e.addText("PXAT")
			e.addInt(e.expireAt)
			e.expireAt = 0
		}
		e.flush()
		return
	}
	for end := len(v.Payload); end > 0 && e.err == nil; end -= PieceBytes { // backwards, so that the receiver allocates once
		from := max(end-PieceBytes, 0)
		e.begin("SETRANGE")
		e.addInt(int64(from))
		e.addStable(v.Payload[from:end])
		e.parts = end - from
		e.flush()
	}
}
