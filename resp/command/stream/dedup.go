package stream

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// Idempotent producers. Their commands propagate in Redis 8.8's form, which release 0.1.0 reduces to a plain XADD.

// idempotence is the IDMP or IDMPAUTO option of an XADD.
type idempotence struct {
	producer []byte // nil without the option
	message  []byte // with IDMPAUTO, nil until suppress derives it
}

// parse reads the option from its arguments. It replies with any error.
func (m *idempotence) parse(c *command.Ctx, option string, args [][]byte) bool {
	switch {
	case m.producer != nil:
		c.Fail("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
	case len(args[0]) == 0:
		c.Fail(resp.Errorf("ERR syntax error, %s requires a non-empty producer ID", option))
	case len(args) == 1:
		m.producer = args[0]
	case len(args[1]) == 0:
		c.Fail("ERR syntax error, IDMP requires a non-empty idempotent ID")
	default:
		m.producer, m.message = args[0], args[1]
	}
	return c.Err == ""
}

// words returns the option for a rewritten XADD.
func (m *idempotence) words() [][]byte {
	if m.producer == nil {
		return nil
	}
	return [][]byte{[]byte("IDMP"), m.producer, m.message}
}

// contentID derives a message id from field-value pairs, regardless of their order. It equals Redis 8.8's, because it is stored.
func contentID(fields [][]byte) []byte {
	var sum, xor xxh3.Uint128
	var hasher xxh3.Hasher
	var length [8]byte
	for pair := range slices.Chunk(fields, 2) {
		hasher.Reset()
		binary.LittleEndian.PutUint64(length[:], uint64(len(pair[0])))
		for _, part := range [...][]byte{pair[0], length[:], pair[1]} {
			_, _ = hasher.Write(part) // never fails
		}
		h := hasher.Sum128()
		sum.Lo, sum.Hi = sum.Lo+h.Lo, sum.Hi+h.Hi
		xor.Lo, xor.Hi = xor.Lo^h.Lo, xor.Hi^h.Hi
	}
	id := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	return binary.LittleEndian.AppendUint64(id, sum.Hi^bits.RotateLeft64(xor.Lo, 1))
}

// suppress replies with the original entry's id if the message is a duplicate. A duplicate propagates with the id "*", so WAIT
// and strict mode cover the original, and a replica follows the primary's decision instead of its own clock.
func (m *idempotence) suppress(c *command.Ctx, s *value.StreamLog, fields [][]byte, autoID bool) bool {
	if m.message == nil {
		m.message = contentID(fields)
	}
	id, duplicate := s.Dedup().Lookup(m.producer, m.message, c.Txn.Now())
	if c.Propagated() {
		duplicate = autoID
	}
	if !duplicate {
		return false
	}
	if d := s.Dedup(); d != nil {
		amend(c, c.Argv[1]).EditDedup(d.Window()).Duplicates++
		c.Txn.Amended(c.Argv[1])
	}
	putID(c.Out, id)
	return true
}

// record frees expired records, and remembers that the message, if any, created the entry id.
func (m *idempotence) record(c *command.Ctx, id value.StreamID, initial value.StreamDedupWindow) {
	d := amend(c, c.Argv[1]).EditDedup(initial)
	d.Expire(c.Txn.Now())
	if m.producer != nil {
		d.Record(m.producer, m.message, id)
	}
}

// propagateFirst sends a stream's first idempotent XADD. The window precedes the record, because a replica may have other
// defaults and changing the window drops all records.
func (m *idempotence) propagateFirst(c *command.Ctx, id value.StreamID, fields [][]byte, w value.StreamDedupWindow) {
	text := id.Append(nil)
	c.PropagateAs(slices.Concat(c.Argv[:2], [][]byte{text}, fields)...)
	propagateWindow(c, w)
	c.PropagateAs([]byte("XIDMPRECORD"), c.Argv[1], m.producer, m.message, text)
}

func propagateWindow(c *command.Ctx, w value.StreamDedupWindow) {
	c.PropagateAs([]byte("XCFGSET"), c.Argv[1], []byte("IDMP-DURATION"), appendInt(nil, w.Seconds), []byte("IDMP-MAXSIZE"), appendInt(nil, w.Messages))
}

// openOrFail is open for the stream at argv[1], which must exist.
func openOrFail(c *command.Ctx) (*value.StreamLog, bool) {
	s, found, ok := open(c, c.Argv[1])
	if ok && !found {
		c.Fail(resp.ErrNoSuchKey)
	}
	return s, ok && found
}

func (f family) xcfgset(c *command.Ctx) {
	s, ok := openOrFail(c)
	if !ok {
		return
	}
	if len(c.Argv) == 2 {
		c.Fail("ERR At least one parameter must be specified")
		return
	}
	w := f.Limits().StreamDedup
	if d := s.Dedup(); d != nil {
		w = d.Window()
	}
	type option struct {
		name, unit string
		limit      int64
		target     *int64 // nil once it is set
	}
	options := []option{
		{"IDMP-DURATION", "seconds", value.StreamDedupMaxSeconds, &w.Seconds},
		{"IDMP-MAXSIZE", "entries", value.StreamDedupMaxMessages, &w.Messages},
	}
	for i := 2; i < len(c.Argv); i += 2 {
		at := slices.IndexFunc(options, func(o option) bool { return command.Is(c.Argv[i], o.name) })
		if at < 0 || i+1 == len(c.Argv) {
			c.Fail(resp.ErrSyntax)
			return
		}
		o := &options[at]
		if o.target == nil {
			c.Fail(resp.Errorf("ERR %s specified multiple times", o.name))
			return
		}
		n, ok := c.Int(i + 1)
		if !ok {
			return
		}
		if n < 1 || n > o.limit {
			c.Fail(resp.Errorf("ERR %s must be between 1 and %d %s", o.name, o.limit, o.unit))
			return
		}
		*o.target, o.target = n, nil
	}
	if d := s.Dedup(); d == nil || d.Window() != w {
		edit(c, c.Argv[1]).EditDedup(w).SetWindow(w)
		propagateWindow(c, w)
	}
	c.Out.OK()
}

func (f family) xidmprecord(c *command.Ctx) {
	producer, message := c.Argv[2], c.Argv[3]
	id, ok := strictID(c, 4)
	switch {
	case !ok:
		return
	case len(producer) == 0:
		c.Fail("ERR producer ID must be non-empty")
		return
	case len(message) == 0:
		c.Fail("ERR idempotent ID must be non-empty")
		return
	}
	s, ok := openOrFail(c)
	if !ok {
		return
	}
	now := c.Txn.Now()
	if c.Propagated() { // a replay must not depend on when it runs
		now = 0
	}
	switch recorded, known := s.Dedup().Lookup(producer, message, now); {
	case !c.Propagated() && !s.Has(id):
		c.Fail("ERR No such message in stream")
	case known && recorded == id:
		c.Out.OK()
	case known && !c.Propagated():
		c.Fail("ERR IID already exists for this producer with a different stream ID")
	default:
		initial := f.Limits().StreamDedup
		if s.Dedup() == nil {
			propagateWindow(c, initial)
		}
		c.Propagate()
		(&idempotence{producer, message}).record(c, id, initial)
		c.Txn.Amended(c.Argv[1])
		c.Out.OK()
	}
}

// dedupFields is the number of XINFO STREAM fields that putDedup writes.
const dedupFields = 6

func putDedup(w *resp.Writer, d *value.StreamDedup, now int64) {
	field := func(name string, n int64) {
		w.BulkString(name)
		w.Int(n)
	}
	producers, messages := d.Tracked(now)
	field("idmp-duration", d.Window().Seconds)
	field("idmp-maxsize", d.Window().Messages)
	field("pids-tracked", int64(producers))
	field("iids-tracked", int64(messages))
	field("iids-added", int64(d.Added))
	field("iids-duplicates", int64(d.Duplicates))
}
