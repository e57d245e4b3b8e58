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
	SetOf(v.Encoding, v.Payload, v.Object).Each(func(member []byte) bool {
		d.addMember(member)
		return true
	})
}

func (setType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	e.begin("SADD")
	SetOf(v.Encoding, v.Payload, v.Object).Each(func(member []byte) bool { return e.addElement(member) })
	e.flushElements()
}
