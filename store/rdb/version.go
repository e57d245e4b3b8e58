package rdb

import (
	"encoding/binary"
	"fmt"
)

// fileVersion is the version of a file or a payload. Redis and Valkey count separately.
type fileVersion struct {
	number int
	valkey bool // Valkey 9 or later
}

// payloadVersion returns the version in a payload's footer. REQUIRES: the payload has a footer.
func payloadVersion(payload []byte) fileVersion {
	number := int(binary.LittleEndian.Uint16(payload[len(payload)-payloadFooter:]))
	return fileVersion{number, number >= valkeyVersion}
}

// newer reports whether the version may have types and opcodes that this package does not know.
func (v fileVersion) newer() bool {
	if v.valkey {
		return v.number > newestValkey
	}
	return v.number > newestRedis
}

// admit refuses a newer version, or reports it if the options accept it.
func (v fileVersion) admit(o *ReaderOptions, at int64) error {
	switch {
	case !v.newer():
	case !o.AcceptNewer:
		return &UnsupportedError{Offset: at, Reason: fmt.Sprintf(
			"Can't handle RDB format version %d: set rdb-version-check relaxed to read it if all its types are known", v.number)}
	default:
		o.warn(fmt.Sprintf("RDB version %d is newer than this release knows; the data is accepted only if all its types and opcodes are known", v.number))
	}
	return nil
}

// Newer reports whether reading a DUMP payload needs ReaderOptions.AcceptNewer. It does not validate the payload.
func Newer(payload string) bool {
	return len(payload) >= payloadFooter && payloadVersion([]byte(payload[len(payload)-payloadFooter:])).newer()
}

// typeOf returns the index of a type byte in codecFor and typeNames. known is false if the type has neither a codec nor a name.
func (v fileVersion) typeOf(b byte) (rdbType byte, known bool) {
	switch {
	case b >= valkeyTypes:
		return b, false
	case v.valkey && b >= firstOwnOfDialect && (b < firstInBothDialects || v.number > valkeyVersion):
		b += valkeyTypes
	}
	return b, codecFor[b] != 0 || typeName(b) != unknownType
}

// refuseUnknown returns the error for an unknown type byte at an offset. Only in a known version is that a sign of damage.
func (v fileVersion) refuseUnknown(b byte, at int64) error {
	if v.newer() {
		return &UnsupportedError{Offset: at, Reason: fmt.Sprintf("unknown type or opcode %d in RDB version %d", b, v.number)}
	}
	return &CorruptError{Offset: at, Reason: fmt.Sprintf("Unknown RDB encoding type %d", b)}
}
