package hash

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/expiry"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// The commands on the times at which fields expire. The stream says what was done, not when it
// was asked for: HPEXPIREAT with a time, HPERSIST, HDEL.

var (
	wordHPExpireAt = []byte("HPEXPIREAT")
	wordHPersist   = []byte("HPERSIST")
	wordHDel       = []byte("HDEL")
	wordFields     = []byte("FIELDS")
)

// fieldsAt reads "FIELDS numfields field..." from argv[i:]; each field is a word, or with pairs
// two. badCount is the error for a count that is none.
func fieldsAt(c *command.Ctx, i int, badCount resp.Error) (fields [][]byte, ok bool) {
	if i >= len(c.Argv) || !command.Is(c.Argv[i], "FIELDS") {
		c.Fail(resp.ErrFieldsMissing)
		return nil, false
	}
	if i+1 >= len(c.Argv) {
		c.Fail(badCount)
		return nil, false
	}
	n, ok := value.ParseInt(c.Argv[i+1])
	if !ok || n < 1 {
		c.Fail(badCount)
		return nil, false
	}
	if fields = c.Argv[i+2:]; n != int64(len(fields)) {
		c.Fail(resp.ErrFieldsMismatch)
		return nil, false
	}
	return fields, true
}

func (f family) hexpire(c *command.Ctx)    { f.expire(c, c.Txn.Now(), 1000) }
func (f family) hpexpire(c *command.Ctx)   { f.expire(c, c.Txn.Now(), 1) }
func (f family) hexpireat(c *command.Ctx)  { f.expire(c, 0, 1000) }
func (f family) hpexpireat(c *command.Ctx) { f.expire(c, 0, 1) }

// expire is the four commands: argv[2] counts in units of unit ms from base.
func (f family) expire(c *command.Ctx, base, unit int64) {
	key := c.Argv[1]
	entry, h, found, ok := look(c, key)
	if !ok {
		return
	}
	at, ok := expiry.Time(c, 2, base, unit)
	if !ok {
		return
	}
	i := 3
	var d command.ExpiryCondition
	if d.Take(c.Argv[3]) {
		i++
		if both := d; both.Take(c.Argv[4]) && both.XX && (both.GT || both.LT) { // as in Valkey
			d, i = both, i+1
		}
	}
	fields, ok := fieldsAt(c, i, resp.ErrNumFields)
	if !ok {
		return
	}
	if !found {
		expiry.AnswerMissing(c, fields)
		return
	}
	t := timing{f: f, c: c, key: key, entry: entry, h: h, at: at}
	c.Out.Array(len(fields))
	for i, field := range fields {
		has, there := t.h.ExpiresAtFrom(&t.cursor, field)
		switch {
		case !there:
			c.Out.Int(expiry.Missing)
		case !d.Allows(has == 0, has, at):
			c.Out.Int(expiry.Refused)
		case has == at && !c.ExpiresAtOnce(at):
			t.begin()
			t.noteTimed(fields[i:])
			c.Out.Int(expiry.Done)
		case t.set(fields[i:]):
			c.Out.Int(expiry.Deleted)
		default:
			c.Out.Int(expiry.Done)
		}
	}
	t.finish()
}

// timing is a hash whose fields get a time, or never expire any more (at 0). A time that has come
// already deletes the field, unless the call comes from someone whose stream deletes it.
type timing struct {
	f     family
	c     *command.Ctx
	key   []byte
	entry store.Entry
	h     value.HashView
	at    int64

	cursor         value.HashCursor // in h
	begun          bool
	e              edit
	timed, removed [][]byte // the fields that have got a time, or are gone
}

// begin must be called before a change.
func (t *timing) begin() {
	if !t.begun {
		t.begun = true
		t.e = t.f.change(t.c, t.key, t.entry, true)
		t.h = t.e.HashView
	}
}

// set gives the time to fields[0], which exists, and reports whether that deleted it.
func (t *timing) set(fields [][]byte) (gone bool) {
	field := fields[0]
	t.begin()
	if t.at != 0 && t.c.ExpiresAtOnce(t.at) {
		t.e.Delete(field)
		t.removed = expiry.AppendFirst(t.removed, fields)
		gone = true
	} else {
		t.e.SetExpiry(field, t.at)
		t.noteTimed(fields)
	}
	t.h, t.cursor = t.e.HashView, value.HashCursor{}
	return gone
}

// noteTimed records that fields[0] has the time.
func (t *timing) noteTimed(fields [][]byte) {
	t.e.timed = true
	t.timed = expiry.AppendFirst(t.timed, fields)
}

// finish stores the hash, publishes and propagates what was done.
func (t *timing) finish() {
	if !t.begun {
		return
	}
	c := t.c
	save(c, t.key, &t.e)
	switch {
	case len(t.removed) > 0:
		c.NotifyFields("hdel", t.key, t.removed...)
	case t.at == 0:
		c.NotifyFields("hpersist", t.key, t.timed...)
	default:
		c.NotifyFields("hexpire", t.key, t.timed...)
	}
	if t.e.Len() == 0 {
		c.Notify(command.EventGeneric, "del", t.key)
	}
	if len(t.removed) > 0 {
		propagate(c, wordHDel, t.key, t.removed)
	}
	if len(t.timed) > 0 {
		propagateTime(c, t.key, t.at, t.timed)
	}
}

// propagate propagates a command with a key and arguments.
func propagate(c *command.Ctx, name, key []byte, args [][]byte) {
	var room [8][]byte
	c.PropagateAs(append(append(room[:0], name, key), args...)...)
}

// propagateTime propagates the expiry time of fields, 0 for never.
func propagateTime(c *command.Ctx, key []byte, at int64, fields [][]byte) {
	var room [8][]byte
	argv := append(room[:0], wordHPersist, key)
	if at != 0 {
		argv = append(room[:0], wordHPExpireAt, key, expiry.ScratchInt(c, at))
	}
	argv = append(argv, wordFields, expiry.ScratchInt(c, int64(len(fields))))
	c.PropagateAs(append(argv, fields...)...)
}

func (f family) hpersist(c *command.Ctx) {
	key := c.Argv[1]
	entry, h, found, ok := look(c, key)
	if !ok {
		return
	}
	fields, ok := fieldsAt(c, 2, resp.ErrFieldsCount)
	if !ok {
		return
	}
	if !found {
		expiry.AnswerMissing(c, fields)
		return
	}
	t := timing{f: f, c: c, key: key, entry: entry, h: h}
	c.Out.Array(len(fields))
	for i, field := range fields {
		switch at, there := t.h.ExpiresAt(field); {
		case !there:
			c.Out.Int(expiry.Missing)
		case at == 0:
			c.Out.Int(expiry.Permanent)
		default:
			t.set(fields[i:])
			c.Out.Int(expiry.Done)
		}
	}
	t.finish()
}

func httl(c *command.Ctx)         { life(c, c.Txn.Now(), 1000) }
func hpttl(c *command.Ctx)        { life(c, c.Txn.Now(), 1) }
func hexpiretime(c *command.Ctx)  { life(c, 0, 1000) }
func hpexpiretime(c *command.Ctx) { life(c, 0, 1) }

// life answers when fields expire, from base on in units of unit ms, begun ones counting.
func life(c *command.Ctx, base, unit int64) {
	h, ok := open(c, c.Argv[1])
	if !ok {
		return
	}
	fields, ok := fieldsAt(c, 2, resp.ErrFieldsCount)
	if !ok {
		return
	}
	c.Out.Array(len(fields))
	for _, field := range fields {
		at, there := h.ExpiresAt(field)
		c.Out.Int(expiry.Remaining(at, there, base, unit))
	}
}

func (f family) hgetex(c *command.Ctx) {
	key := c.Argv[1]
	entry, h, found, ok := look(c, key)
	if !ok {
		return
	}
	at, timed, bad := expiry.Option(c, 2)
	i, persist := 2, false
	switch {
	case bad:
		return
	case timed:
		i += 2
	case command.Is(c.Argv[2], "PERSIST"):
		i, persist = i+1, true
	}
	fields, ok := fieldsAt(c, i, resp.ErrFieldsCount)
	if !ok {
		return
	}
	t := timing{f: f, c: c, key: key, entry: entry, h: h, at: at}
	c.Out.Array(len(fields))
	for i, field := range fields {
		answer(c, t.h, field)
		has, there := t.h.ExpiresAt(field)
		if found && there && (timed || persist && has != 0) {
			t.set(fields[i:])
		}
	}
	t.finish()
}

// hgetdel is propagated as HDEL.
func (f family) hgetdel(c *command.Ctx) {
	key := c.Argv[1]
	entry, h, found, ok := look(c, key)
	if !ok {
		return
	}
	fields, ok := fieldsAt(c, 2, resp.ErrFieldsCount)
	if !ok {
		return
	}
	t := timing{f: f, c: c, key: key, entry: entry, h: h}
	c.Out.Array(len(fields))
	for i, field := range fields {
		answer(c, t.h, field)
		if found && t.h.Has(field) {
			t.begin()
			t.e.Delete(field)
			t.h = t.e.HashView
			t.removed = expiry.AppendFirst(t.removed, fields[i:])
		}
	}
	t.finish()
}

// setexCall is what HSETEX says before its fields.
type setexCall struct {
	nx, xx                bool // conditions on the key
	fnx, fxx, keep, timed bool
	at                    int64
	pairs                 [][]byte
}

func parseSetEx(c *command.Ctx) (s setexCall, ok bool) {
	for i := 2; i < len(c.Argv); i++ {
		word := c.Argv[i]
		when := command.TimeWordOf(word) != command.NoTime || command.Is(word, "KEEPTTL")
		if when && (s.timed || s.keep) {
			c.Fail(resp.ErrFieldTimeTwice)
			return s, false
		}
		if at, is, bad := expiry.Option(c, i); is {
			if bad {
				return s, false
			}
			s.timed, s.at = true, at
			i++
			continue
		}
		switch {
		case command.Is(word, "FIELDS"):
			if i >= len(c.Argv)-3 {
				c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
				return s, false
			}
			n, good := value.ParseInt(c.Argv[i+1])
			if !good || n < 1 || n > math.MaxInt32 {
				c.Fail(resp.ErrFieldsInvalid)
				return s, false
			}
			if s.pairs = c.Argv[i+2:]; int64(len(s.pairs)) != 2*n {
				c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
				return s, false
			}
			return s, true
		case command.Is(word, "KEEPTTL"):
			s.keep = true
		case command.Is(word, "NX"), command.Is(word, "XX"):
			s.nx, s.xx = s.nx || command.Is(word, "NX"), s.xx || command.Is(word, "XX")
			if s.nx && s.xx {
				c.Fail(resp.ErrSyntax)
				return s, false
			}
		case command.Is(word, "FNX"), command.Is(word, "FXX"):
			if s.fnx || s.fxx {
				c.Fail(resp.ErrFieldConditionTwice)
				return s, false
			}
			s.fnx = command.Is(word, "FNX")
			s.fxx = !s.fnx
		default:
			c.Fail(resp.Errorf("ERR unknown argument: %s", word))
			return s, false
		}
	}
	c.Fail(resp.ErrFieldsMissing)
	return s, false
}

// hsetex is propagated with the time at which the fields expire; fields whose time has come are
// propagated as HDEL.
func (f family) hsetex(c *command.Ctx) {
	s, ok := parseSetEx(c)
	if !ok {
		return
	}
	key := c.Argv[1]
	entry, h, found, ok := look(c, key)
	if !ok {
		return
	}
	if s.nx && found || s.xx && !found {
		c.Out.Int(0)
		return
	}
	if s.fnx || s.fxx {
		for i := 0; i < len(s.pairs); i += 2 {
			if h.Has(s.pairs[i]) == s.fnx {
				c.Out.Int(0)
				return
			}
		}
	}
	c.Out.Int(1)
	if s.timed && c.ExpiresAtOnce(s.at) {
		f.setGone(c, key, entry, h, found, s.pairs)
		return
	}
	e := f.change(c, key, entry, found)
	e.Expect(len(s.pairs) / 2)
	for i := 0; i < len(s.pairs); i += 2 {
		switch field, val := s.pairs[i], s.pairs[i+1]; {
		case s.keep:
			e.SetKeeping(field, val)
		case s.timed:
			e.SetExpiring(field, val, s.at)
			e.timed = true
		default:
			e.Set(field, val)
		}
	}
	save(c, key, &e)
	notifyPairs(c, "hset", key, s.pairs)
	if s.timed {
		notifyPairs(c, "hexpire", key, s.pairs)
	}
	propagate(c, wordHSet, key, s.pairs)
	propagateTimes(c, key, e.HashView, s.pairs...)
}

// propagateTimes follows an HSET, which takes away the times at which fields expire: it tells those that the fields of pairs
// have in h. Redis 7.4 and Valkey 9 know these words; HSETEX, which would say it all at once, is of Redis 8.
func propagateTimes(c *command.Ctx, key []byte, h value.HashView, pairs ...[]byte) {
	var room [4][]byte
	var cursor value.HashCursor
	same := slices.Grow(room[:0], min(len(pairs)/2, 64)) // consecutive fields that expire at sameAt
	sameAt := int64(0)
	for i := 0; i < len(pairs); i += 2 {
		at, _ := h.ExpiresAtFrom(&cursor, pairs[i])
		if at != sameAt && len(same) > 0 {
			propagateTime(c, key, sameAt, same)
			same = same[:0]
		}
		if sameAt = at; at != 0 {
			same = append(same, pairs[i])
		}
	}
	if len(same) > 0 {
		propagateTime(c, key, sameAt, same)
	}
}

// setGone is HSETEX with a time that has come: the fields are set and gone at once.
func (f family) setGone(c *command.Ctx, key []byte, entry store.Entry, h value.HashView, found bool, pairs [][]byte) {
	t := timing{f: f, c: c, key: key, entry: entry, h: h}
	for i := 0; found && i < len(pairs); i += 2 {
		if t.h.Has(pairs[i]) {
			t.begin()
			t.e.Delete(pairs[i])
			t.h = t.e.HashView
		}
		t.removed = append(t.removed, pairs[i])
	}
	notifyPairs(c, "hset", key, pairs)
	if t.begun {
		t.finish()
	} else {
		notifyPairs(c, "hdel", key, pairs)
	}
}

// notifyPairs publishes an event about the fields of field-value pairs.
func notifyPairs(c *command.Ctx, event string, key []byte, pairs [][]byte) {
	for i := 0; i < len(pairs); i += 2 {
		c.NoteField(pairs[i])
	}
	c.NotifyFields(event, key)
}
