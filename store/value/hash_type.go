package value

import "github.com/sextantdb/sextant/store/internal/pool"

var hashDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "hash", SizesField: "hashes_items",
		View: View{Length: "HLEN", Unit: "field", Read: "HSCAN", Paging: ByCursor, Columns: []string{"Field", "Value"}},
	},
	operations:   hashType{},
	redisType:    4,
	compressible: true,
}

type hashType struct{ tableMemory }

// tableMemory compacts hashes and sets, which have the same Object.
type tableMemory struct{}

func (tableMemory) blocks(o Object) pool.Collection {
	if t, ok := o.(*table); ok {
		return t
	}
	return nil
}

func (tableMemory) repack(o Object) Object {
	t := *o.(*table)
	t.setDir(t.bits)
	return &t
}

func (hashType) compactLen(enc Encoding, payload []byte) int {
	return HashOf(enc, payload, nil, 0).Len()
}

func (hashType) digest(v *Value, d digester) {
	HashOf(v.Encoding, v.Payload, v.Object, 0).EachTimed(func(field, val []byte, at int64) bool {
		d.begin()
		d.add(field)
		d.add(val)
		if at != 0 {
			d.addExpiry(at)
		}
		d.end()
		return true
	})
}

// rebuild uses no payload for fields that expire, because Redis and Valkey cannot read each other's.
func (hashType) rebuild(v *Value, e *CommandEncoder) {
	hash := HashOf(v.Encoding, v.Payload, v.Object, 0)
	expiring := (v.Object != nil || v.Encoding.HasFieldTimes()) && hash.FirstExpiry() != Never
	if !expiring && e.restoreSmall(v) {
		return
	}
	e.begin("HSET")
	hash.Each(func(field, val []byte) bool { return e.addElement(field, val) })
	e.flushElements()
	if !expiring {
		return
	}
	hash.EachTimed(func(field, _ []byte, at int64) bool {
		if at != 0 {
			e.begin("HPEXPIREAT")
			e.addInt(at)
			e.addText("FIELDS")
			e.addInt(1)
			e.add(field)
			e.flush()
		}
		return e.err == nil
	})
}
