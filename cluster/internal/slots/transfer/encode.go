package transfer

import (
	"encoding/binary"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// A value larger than pieceBytes travels as several commands of about that size, or of pieceWords arguments.
const (
	pieceBytes = 64 << 10
	pieceWords = 512
)

// words builds a command from copies of its arguments.
type words struct {
	argv [][]byte
	buf  []byte
}

func (w *words) begin(name string, args ...[]byte) {
	w.argv, w.buf = w.argv[:0], w.buf[:0]
	w.text(name)
	w.add(args...)
}

// extend takes buf with one more argument at its end. Earlier arguments stay valid if it was reallocated.
func (w *words) extend(buf []byte) { w.argv, w.buf = append(w.argv, buf[len(w.buf):]), buf }

func (w *words) text(s string)        { w.extend(append(w.buf, s...)) }
func (w *words) int(n int64)          { w.extend(strconv.AppendInt(w.buf, n, 10)) }
func (w *words) id(id value.StreamID) { w.extend(id.Append(w.buf)) }

func (w *words) add(args ...[]byte) {
	for _, arg := range args {
		w.extend(append(w.buf, arg...))
	}
}

// record is a key with its value.
type record struct {
	key []byte
	rdb.Value
	expireAt int64
}

// parts returns the number of elements of a large collection, or of bytes of any other value.
func (r *record) parts() int {
	if r.Object != nil {
		return r.Object.Len()
	}
	return len(r.Payload)
}

// encoder turns values into the commands that create them under a key that does not exist.
type encoder struct {
	words
	// emit takes a command that carries so many of the record's parts. After an error it is not called again.
	emit  func(argv [][]byte, parts int) error
	parts int
	err   error
}

func (e *encoder) flush() {
	if e.err == nil {
		e.err = e.emit(e.argv, e.parts)
	}
	e.parts = 0
}

func (e *encoder) encode(r *record) error {
	switch {
	case r.IsString():
		e.string(r)
	case r.TimedFields(): // Redis and Valkey, which may be replicas, have different payloads for these
		e.hash(r)
	case r.Object == nil || r.MemBytes() <= pieceBytes:
		e.begin("RESTORE", r.key, []byte("0"))
		e.extend(rdb.AppendPayload(e.buf, &r.Value, rdb.WriterOptions{}))
		e.flush()
	case r.Type == value.Hash:
		e.hash(r)
	case r.Type == value.Stream:
		e.stream(r)
	default:
		e.members(r)
	}
	if r.expireAt != store.NoExpire {
		e.begin("PEXPIREAT", r.key)
		e.int(r.expireAt)
		e.flush()
	}
	return e.err
}

func (e *encoder) string(r *record) {
	if len(r.Payload) <= pieceBytes {
		if e.begin("SET", r.key); r.Encoding == value.Int {
			e.int(int64(binary.LittleEndian.Uint64(r.Payload)))
		} else {
			e.argv = append(e.argv, r.Payload)
		}
		e.flush()
		return
	}
	for end := len(r.Payload); end > 0 && e.err == nil; end -= pieceBytes { // backwards, so that the target allocates once
		from := max(end-pieceBytes, 0)
		e.begin("SETRANGE", r.key)
		e.int(int64(from))
		e.argv, e.parts = append(e.argv, r.Payload[from:end]), end-from
		e.flush()
	}
}

// element adds to a command of the form NAME key element..., sends it when it is full, and reports whether to continue.
func (e *encoder) element(args ...[]byte) bool {
	e.add(args...)
	if e.parts++; len(e.argv) >= pieceWords || len(e.buf) >= pieceBytes {
		e.flushElements()
	}
	return e.err == nil
}

func (e *encoder) flushElements() {
	if e.parts > 0 {
		e.flush()
		e.argv, e.buf = e.argv[:2], e.buf[:len(e.argv[0])+len(e.argv[1])]
	}
}

func (e *encoder) members(r *record) {
	switch r.Type {
	case value.Set:
		e.begin("SADD", r.key)
		value.SetOf(r.Encoding, nil, r.Object).Each(func(member []byte) bool { return e.element(member) })
	case value.List:
		e.begin("RPUSH", r.key)
		list := value.ListOf(nil, r.Object)
		for it := list.From(0, false); e.err == nil && it.Next(); {
			e.element(it.Element())
		}
	case value.ZSet:
		e.begin("ZADD", r.key)
		zset := value.ZSetOf(nil, r.Object)
		for it := zset.From(0, false); e.err == nil && it.Next(); {
			e.extend(resp.AppendDouble(e.buf, it.Score()))
			e.element(it.Member())
		}
	default:
		panic("transfer: no encoding for a large " + r.Type.String())
	}
	e.flushElements()
}

func (e *encoder) hash(r *record) {
	hash := value.HashOf(r.Encoding, r.Payload, r.Object, 0)
	e.begin("HSET", r.key)
	hash.Each(func(field, val []byte) bool { return e.element(field, val) })
	e.flushElements()
	if !r.TimedFields() {
		return
	}
	hash.EachTimed(func(field, _ []byte, at int64) bool {
		if at != 0 {
			e.begin("HPEXPIREAT", r.key)
			e.int(at)
			e.add([]byte("FIELDS"), []byte("1"), field)
			e.flush()
		}
		return e.err == nil
	})
}

// stream sends the consumer groups as a payload, because no command recreates a pending entry whose message was deleted.
func (e *encoder) stream(r *record) {
	s := r.Object.(*value.StreamLog)
	e.begin("RESTORE", r.key, []byte("0"))
	e.extend(rdb.AppendStreamGroups(e.buf, s))
	e.flush()
	for it := s.Range(value.StreamID{}, value.StreamMaxID, false); e.err == nil && it.Next(); {
		e.begin("XADD", r.key)
		e.id(it.ID)
		for range it.N {
			e.add(it.Field())
		}
		e.parts = 1
		e.flush()
	}
	e.begin("XSETID", r.key)
	e.id(s.Last)
	e.text("ENTRIESADDED")
	e.int(int64(s.Added))
	e.text("MAXDELETEDID")
	e.id(s.MaxDeleted)
	e.flush()
}
