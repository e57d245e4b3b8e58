package value

import (
	"encoding/binary"

	"github.com/sextantdb/sextant/store/internal/pool"
)

var vectorSetDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "vectorset",
		View: View{
			Length: "VCARD", Unit: "element", Read: "VRANGE", Paging: ByName, Details: []string{"VGETATTR", "VEMB"},
			Columns: []string{"Element", "Attributes", "Vector"},
		},
	},
	operations: vectorSetType{},
	redisType:  redisModuleType,
}

type vectorSetType struct{}

func (vectorSetType) compactLen(Encoding, []byte) int { return 0 }
func (vectorSetType) blocks(o Object) pool.Collection { return o.(Vectors).Set }
func (vectorSetType) repack(o Object) Object          { return o }

// digest omits the graph, which Redis builds at random, so that an imported set equals its source after further writes.
func (vectorSetType) digest(v *Value, d digester) {
	s := v.Object.(Vectors)
	buf, _ := binary.Append(nil, binary.LittleEndian, []uint32{uint32(s.Dim), uint32(s.InputDim), uint32(s.Quantization), uint32(s.M)})
	d.add(buf)
	for row := 0; s.InputDim > 0 && row < s.Dim; row++ {
		buf = s.AppendRow(buf[:0], row)
		d.add(buf)
	}
	for id := range VectorID(s.Len()) {
		stored := s.Stored(id)
		buf, _ = binary.Append(buf[:0], binary.LittleEndian, []float32{stored.Norm, stored.Peak})
		d.begin()
		d.add(s.Name(id))
		d.add(s.Attributes(id))
		d.add(stored.Components)
		d.add(buf)
		d.end()
	}
}

// rebuild sends the stored vectors and their links. VADD would quantize them again and repeat every search.
func (vectorSetType) rebuild(v *Value, e *CommandEncoder) {
	s := v.Object.(Vectors)
	if s.MemBytes()+int64(s.MatrixBytes()) <= PieceBytes && e.restoreSmall(v) {
		return
	}
	for piece, elements := range s.Pieces(PieceBytes) {
		e.begin("VLOADCHUNK")
		e.addStable(piece)
		e.parts = elements
		e.flush()
		if e.err != nil {
			return
		}
	}
}
