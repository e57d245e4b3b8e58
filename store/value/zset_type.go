package value

import (
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

var zsetDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "zset", SizesField: "zsets_items",
		View: View{
			Length: "ZCARD", Unit: "member", Read: "ZRANGE", Options: []string{"WITHSCORES"}, Paging: ByRank,
			Columns: []string{"Rank", "Member", "Score"},
		},
	},
	operations:   zsetType{},
	redisType:    3,
	compressible: true,
}

type zsetType struct{}

func (zsetType) compactLen(_ Encoding, payload []byte) int { return listpack.Pack(payload).Len() / 2 }

func (zsetType) blocks(o Object) pool.Collection {
	if z, ok := o.(*LargeZSet); ok {
		return z.s
	}
	return nil
}

func (zsetType) repack(o Object) Object { return &LargeZSet{o.(*LargeZSet).s.Repack()} }

func (zsetType) digest(v *Value, d digester) {
	zset := ZSetOf(v.Payload, v.Object)
	it := zset.From(0, false)
	for it.Next() {
		d.begin()
		d.add(it.Member())
		d.addScore(it.Score())
		d.end()
	}
}

func (zsetType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	e.begin("ZADD")
	zset := ZSetOf(v.Payload, v.Object)
	it := zset.From(0, false)
	for e.err == nil && it.Next() {
		e.extend(appendScore(e.buf, it.Score()))
		e.addElement(it.Member())
	}
	e.flushElements()
}
