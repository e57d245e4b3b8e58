package rdb

import "fmt"

// KeyDB and Dragonfly write version 9 with additions. The reader refuses those that it would otherwise drop or call corrupt.
const (
	forkVersion = 9

	// auxKeyDBMember follows a key once for each of its members that expires.
	auxKeyDBMember = "keydb-subexpire-key"

	firstDragonflyType, lastDragonflyType     = 30, 37
	firstDragonflyOpcode, lastDragonflyOpcode = 200, 240
)

var dragonflyTypeNames = map[byte]string{30: "JSON document", 31: "hash with expiring fields", 32: "set with expiring members", 33: "Bloom filter"}

func (v fileVersion) isDragonflyOpcode(b byte) bool {
	return v.number == forkVersion && b >= firstDragonflyOpcode && b <= lastDragonflyOpcode
}

func (v fileVersion) isDragonflyType(b byte) bool {
	return v.number == forkVersion && b >= firstDragonflyType && b <= lastDragonflyType
}

// refuseDragonfly returns the error for a type or an opcode of Dragonfly at an offset.
func refuseDragonfly(b byte, at int64) error {
	name, known := dragonflyTypeNames[b]
	if !known {
		name = fmt.Sprintf("type or opcode %d", b)
	}
	return &UnsupportedError{Offset: at, Reason: "Dragonfly's " + name + " is not supported"}
}

// readAux reads an auxiliary field.
func (r *Reader) readAux(at int64, rec *Record) error {
	name, err := r.d.String()
	if err != nil {
		return err
	}
	if string(name) == auxKeyDBMember {
		return r.inKey(&UnsupportedError{Offset: at, Reason: "KeyDB's expiring members (EXPIREMEMBER) are not supported"}, r.key)
	}
	r.keepKey(name, rec)
	rec.Text, err = r.d.String()
	return err
}
