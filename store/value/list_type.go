package value

import (
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

var listDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "list", SizesField: "lists_items",
		View: View{Length: "LLEN", Unit: "element", Read: "LRANGE", Paging: ByRank, Columns: []string{"Index", "Element"}},
	},
	operations:   listType{},
	redisType:    1,
	compressible: true,
}

type listType struct{}

func (listType) compactLen(_ Encoding, payload []byte) int { return listpack.Pack(payload).Len() }

func (listType) blocks(o Object) pool.Collection {
	if l, ok := o.(*LargeList); ok {
		return l.l
	}
	return nil
}

// repack does nothing, because a large list has kilobytes of elements per header.
func (listType) repack(o Object) Object { return o }

func (listType) digest(v *Value, d digester) {
	list := ListOf(v.Payload, v.Object)
	it := list.From(0, false)
	for it.Next() {
		d.add(it.Element())
	}
}

func (listType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	e.begin("RPUSH")
	list := ListOf(v.Payload, v.Object)
	it := list.From(0, false)
	for e.err == nil && it.Next() {
		e.addElement(it.Element())
	}
	e.flushElements()
}
