package value

import "strconv"

// A value larger than PieceBytes becomes several commands, each of about that size or of PieceWords arguments.
// Only a single element that is larger, or the consumer groups of a stream, make a larger command.
const (
	PieceBytes = 64 << 10
	PieceWords = 512
)

// NoExpire is the expiry time of a key that has none.
const NoExpire int64 = -1

// Dumper appends DUMP payloads. Package rdb implements it.
type Dumper interface {
	AppendDump(dst []byte, v *Value) []byte
	// AppendHeader appends the payload of v without its elements.
	AppendHeader(dst []byte, v *Value) []byte
}

// CommandEncoder turns values into commands of bounded size, for AOF rewrites and slot migration.
// Redis accepts the same commands, except for large count-min sketches, top-k lists and t-digests. It is not safe for concurrent use.
type CommandEncoder struct {
	Dumper Dumper
	// Emit receives a command, which is valid during the call. parts is the share of Value.Parts that the command carries,
	// if the value is split. After an error, Emit is not called again for that value.
	Emit func(argv [][]byte, parts int) error

	key      []byte
	expireAt int64 // 0 if there is none, or once a command has set it
	argv     [][]byte
	buf      []byte // backs argv
	parts    int
	err      error
}

// Parts returns the number of elements of an Object, or the number of bytes of a payload.
func (v *Value) Parts() int {
	if v.Object != nil {
		return v.Object.Len()
	}
	return len(v.Payload)
}

// Encode emits the commands that create v under key, which must not exist. expireAt is a Unix time in milliseconds, or NoExpire.
func (e *CommandEncoder) Encode(key []byte, v *Value, expireAt int64) error {
	e.key, e.expireAt, e.err = key, 0, nil
	if expireAt != NoExpire {
		e.expireAt = max(expireAt, 1)
	}
	v.Type.descriptor().rebuild(v, e)
	if e.expireAt != 0 {
		e.begin("PEXPIREAT")
		e.addInt(e.expireAt)
		e.flush()
	}
	return e.err
}

// Bless emits the command that exempts the key of the last Encode from eviction.
func (e *CommandEncoder) Bless() error {
	e.argv, e.buf = e.argv[:0], e.buf[:0]
	e.addText("BLESS")
	e.addText("SET")
	e.add(e.key)
	e.addText("NO-EVICT")
	e.flush()
	return e.err
}

// restoreSmall emits v as one RESTORE, which keeps its encoding, unless v must be split.
func (e *CommandEncoder) restoreSmall(v *Value) (done bool) {
	if v.Object != nil && v.UncompressedBytes() > PieceBytes {
		return false
	}
	e.begin("RESTORE")
	e.addInt(e.expireAt)
	e.extend(e.Dumper.AppendDump(e.buf, v))
	if e.expireAt != 0 {
		e.addText("ABSTTL")
		e.expireAt = 0
	}
	e.flush()
	return true
}

// restoreHeader creates the key with all of v except its elements.
func (e *CommandEncoder) restoreHeader(v *Value) {
	e.begin("RESTORE")
	e.addInt(0)
	e.extend(e.Dumper.AppendHeader(e.buf, v))
	e.flush()
}

// begin starts a command with its name and the key.
func (e *CommandEncoder) begin(name string) {
	e.argv, e.buf = e.argv[:0], e.buf[:0]
	e.addText(name)
	e.add(e.key)
}

// extend takes e.buf with one more argument appended. Earlier arguments stay valid if it was reallocated.
func (e *CommandEncoder) extend(buf []byte) { e.argv, e.buf = append(e.argv, buf[len(e.buf):]), buf }

func (e *CommandEncoder) addText(s string) { e.extend(append(e.buf, s...)) }
func (e *CommandEncoder) addInt(n int64)   { e.extend(strconv.AppendInt(e.buf, n, 10)) }

// add copies its arguments, because iterators reuse their buffers.
func (e *CommandEncoder) add(args ...[]byte) {
	for _, arg := range args {
		e.extend(append(e.buf, arg...))
	}
}

// addStable adds an argument that stays valid until the next flush, without copying it.
func (e *CommandEncoder) addStable(arg []byte) { e.argv = append(e.argv, arg) }

func (e *CommandEncoder) flush() {
	if e.err == nil {
		e.err = e.Emit(e.argv, e.parts)
	}
	e.parts = 0
}

// addElement adds to a command of the form NAME key element..., emits it when it is full, and reports whether to continue.
func (e *CommandEncoder) addElement(args ...[]byte) bool {
	e.add(args...)
	e.parts++
	if len(e.argv) >= PieceWords || len(e.buf) >= PieceBytes {
		e.flushElements()
	}
	return e.err == nil
}

// flushElements emits the command if it has elements, and keeps its name and key for more.
func (e *CommandEncoder) flushElements() {
	if e.parts > 0 {
		e.flush()
		e.argv, e.buf = e.argv[:2], e.buf[:len(e.argv[0])+len(e.argv[1])]
	}
}
