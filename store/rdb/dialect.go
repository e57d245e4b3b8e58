package rdb

// AuxDialect names the auxiliary field of Info.ValkeyDialect. Redis and Valkey encode hash field expiry differently, and neither reads
// the other's form. A node that has adopted Valkey's files keeps to Valkey's form, and this field records that choice.
const AuxDialect = "sextant-dialect"

const dialectValkey = "valkey"

// MarksValkey reports whether an auxiliary field shows that Valkey wrote the file, or that it was written with Info.ValkeyDialect.
func MarksValkey(name, value string) bool {
	return name == "valkey-ver" || name == AuxDialect && value == dialectValkey
}

// layout returns the type byte and the body of v, in Valkey's form or in Redis's.
func layout(v *Value, valkey bool) (rdbType byte, body func(*Encoder, *Value)) {
	c := writerOf(v.Type)
	if c.module != nil {
		return TypeModule2, c.module.writeValue
	}
	rdbType, body = c.write(v)
	if valkey && (rdbType == TypeHashTimed || rdbType == TypeHashListpackEx) {
		return TypeHashValkey - valkeyTypes, writeValkeyHash
	}
	return rdbType, body
}
