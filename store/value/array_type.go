package value

import (
	"encoding/binary"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/internal/sparse"
)

var arrayDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "array",
		View: View{Length: "ARCOUNT", Unit: "element", Read: "ARSCAN", Paging: ByIndex, Columns: []string{"Index", "Element"}},
	},
	operations: arrayType{},
	redisType:  7,
}

type arrayType struct{}

func (arrayType) compactLen(_ Encoding, payload []byte) int {
	a := sparse.View(payload)
	return a.Count()
}

func (arrayType) blocks(o Object) pool.Collection {
	if a, ok := o.(*LargeArray); ok {
		return &a.Array
	}
	return nil
}

// repack does nothing, because the directory is small next to the chunks that it lists.
func (arrayType) repack(o Object) Object { return o }

// maxDigestGap is the longest gap that DEBUG DIGEST hashes index by index. Redis does so for any gap, in unbounded time.
const maxDigestGap = 256

func (arrayType) digest(v *Value, d digester) {
	a, unset := v.ReadArray(new(SparseArray)), []byte("(null)")
	var next uint64
	var buf []byte
	a.Scan(0, ArrayMaxIndex, func(index uint64, element []byte) bool {
		if d.exact() || index-next > maxDigestGap {
			buf = binary.BigEndian.AppendUint64(buf[:0], index)
			d.add(buf)
		} else {
			for range index - next {
				d.add(unset)
			}
		}
		d.add(element)
		next = index + 1
		return true
	})
	if d.exact() {
		d.add(binary.BigEndian.AppendUint64(buf[:0], a.Cursor))
	}
}

func (arrayType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	a := &v.Object.(*LargeArray).Array
	var buf []byte
	e.begin("ARMSET")
	a.Scan(0, ArrayMaxIndex, func(index uint64, element []byte) bool {
		buf = strconv.AppendUint(buf[:0], index, 10)
		return e.addElement(buf, element)
	})
	e.flushElements()
	if a.Cursor != 0 {
		e.begin("ARSEEK")
		e.add(strconv.AppendUint(buf[:0], a.Cursor, 10))
		e.flush()
	}
}
