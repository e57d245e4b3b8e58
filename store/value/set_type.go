package value

var setDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "set", SizesField: "sets_items",
		View: View{Length: "SCARD", Unit: "member", Read: "SSCAN", Paging: ByCursor, Columns: []string{"Member"}},
	},
	operations:   setType{},
	redisType:    2,
	compressible: true,
}

type setType struct{ tableMemory }

func (setType) compactLen(enc Encoding, payload []byte) int { return SetOf(enc, payload, nil).Len() }

func (setType) digest(v *Value, d digester) {
	SetOf(v.Encoding, v.Payload, v.Object).EachTimed(func(member []byte, at int64) bool {
		if at == 0 {
			d.addMember(member)
			return true
		}
		d.begin()
		d.add(member)
		d.addExpiry(at)
		d.end()
		return true
	})
}

func (setType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	set := SetOf(v.Encoding, v.Payload, v.Object)
	e.begin("SADD")
	set.EachTimed(func(member []byte, at int64) bool { return at != 0 || e.addElement(member) })
	e.flushElements()
	if !set.Expires() {
		return
	}
	set.EachTimed(func(member []byte, at int64) bool {
		if at != 0 {
			e.begin("SADDEX")
			e.addText("PXAT")
			e.addInt(at)
			e.addText("MEMBERS")
			e.addInt(1)
			e.add(member)
			e.parts++
			e.flush()
		}
		return e.err == nil
	})
}
