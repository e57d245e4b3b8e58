package str

import (
	"cmp"
	"math"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// increxCall is a parsed INCREX.
type increxCall struct {
	by, lower, upper, time int // argv indexes of the arguments; 0 if absent
	float, saturate, enx   bool
	nx, xx                 bool // Valkey's
	ttl                    lifetime
}

func (r *increxCall) parse(c *command.Ctx) bool {
	for i := 2; i < len(c.Argv); i++ {
		switch word := c.Argv[i]; {
		case !r.saturate && command.Is(word, "SATURATE"):
			r.saturate = true
			continue
		case !r.nx && !r.xx && command.Is(word, "NX"):
			r.nx = true
			continue
		case !r.nx && !r.xx && command.Is(word, "XX"):
			r.xx = true
			continue
		case !r.enx && r.ttl != persist && command.Is(word, "ENX"):
			r.enx = true
			continue
		case !r.enx && r.ttl == unsaid && command.Is(word, "PERSIST"):
			r.ttl = persist
			continue
		case r.by == 0 && (command.Is(word, "BYINT") || command.Is(word, "BYFLOAT")):
			r.by, r.float = i+1, command.Is(word, "BYFLOAT")
		case r.lower == 0 && command.Is(word, "LBOUND"):
			r.lower = i + 1
		case r.upper == 0 && command.Is(word, "UBOUND"):
			r.upper = i + 1
		case r.ttl == unsaid && command.TimeWordOf(word) != unsaid:
			r.ttl, r.time = command.TimeWordOf(word), i+1
		default:
			return false
		}
		i++
		if i == len(c.Argv) {
			return false
		}
	}
	return true
}

// arithmetic is a number type of INCREX.
type arithmetic[N any] struct {
	zero, one, lowest, highest N

	parse    func([]byte) (N, bool)
	infinite func(N) bool
	compare  func(a, b N) int
	add, sub func(a, b N) (N, bool) // false on overflow
	reply    func(*resp.Writer, N)
	// store sets key and returns the number as text.
	store func(c *command.Ctx, key []byte, n N, at int64) []byte

	event, invalid string
	overflow       resp.Error
}

var integers = arithmetic[int64]{
	one: 1, lowest: math.MinInt64, highest: math.MaxInt64,
	parse: value.ParseInt, compare: cmp.Compare[int64], add: value.AddInt, reply: (*resp.Writer).Int,
	infinite: func(int64) bool { return false },
	sub:      func(a, b int64) (int64, bool) { return a - b, (a-b < 0) == (a < b) },
	store: func(c *command.Ctx, key []byte, n, at int64) []byte {
		c.Txn.SetInt(key, n, at)
		c.Scratch = strconv.AppendInt(c.Scratch[:0], n, 10)
		return c.Scratch
	},
	event: "incrby", invalid: "is not an integer or out of range", overflow: "ERR applied increment would overflow",
}

var floats = arithmetic[value.Float]{
	one: value.FloatOfInt(1), lowest: value.MaxFloat().Neg(), highest: value.MaxFloat(),
	parse: value.ParseFloat, infinite: value.Float.IsInf, compare: value.Float.Compare, add: value.Float.Add,
	sub:   func(a, b value.Float) (value.Float, bool) { return a.Add(b.Neg()) },
	reply: func(w *resp.Writer, n value.Float) { w.DoubleText(n.AppendTo(nil)) },
	store: func(c *command.Ctx, key []byte, n value.Float, at int64) []byte {
		text := n.AppendTo(nil)
		c.Txn.SetPayload(key, value.String, value.TextEncoding(len(text)), text, at)
		return text
	},
	event: "incrbyfloat", invalid: "is not a valid float", overflow: "ERR applied increment would be Infinity",
}

// increx propagates its result as SET or DEL.
func increx(c *command.Ctx) {
	switch r := new(increxCall); {
	case !r.parse(c):
		c.Fail(resp.ErrSyntax)
	case r.float:
		floats.run(c, r)
	default:
		integers.run(c, r)
	}
}

// number parses text. It replies with an error that calls it name.
func (a *arithmetic[N]) number(c *command.Ctx, name string, text []byte) (N, bool) {
	n, ok := a.parse(text)
	if !ok {
		c.Fail(resp.Errorf("ERR %s %s", name, a.invalid))
	}
	return n, ok
}

// operands reads the increment and the bounds. It replies with any error.
func (a *arithmetic[N]) operands(c *command.Ctx, r *increxCall) (by, lower, upper N, ok bool) {
	by, lower, upper, ok = a.one, a.lowest, a.highest, true
	if r.by > 0 {
		by, ok = a.number(c, "Increment", c.Argv[r.by])
		if ok && a.infinite(by) {
			c.Fail("ERR BYFLOAT increment cannot be Infinity")
			ok = false
		}
	}
	if ok && r.lower > 0 {
		lower, ok = a.number(c, "LBOUND", c.Argv[r.lower])
	}
	if ok && r.upper > 0 {
		upper, ok = a.number(c, "UBOUND", c.Argv[r.upper])
	}
	if ok && a.compare(lower, upper) > 0 {
		c.Fail("ERR LBOUND can't be greater than UBOUND")
		ok = false
	}
	return by, lower, upper, ok
}

// clampedSum returns n+by limited to the bounds, and whether it was within them.
func (a *arithmetic[N]) clampedSum(n, by, lower, upper N) (sum N, within bool) {
	switch sum, ok := a.add(n, by); {
	case !ok && a.compare(by, a.zero) > 0, ok && a.compare(sum, upper) > 0:
		return upper, false
	case !ok, a.compare(sum, lower) < 0:
		return lower, false
	default:
		return sum, true
	}
}

// expiry returns the requested expiry time, store.KeepTTL or store.NoExpire. It replies with any error.
func (r *increxCall) expiry(c *command.Ctx) (at int64, ok bool) {
	switch {
	case r.time > 0:
		return expiry(c, r.ttl, r.time)
	case r.enx:
		c.Fail("ERR ENX flag requires an expiration")
		return 0, false
	case r.ttl == persist:
		return store.NoExpire, true
	}
	return store.KeepTTL, true
}

func (a *arithmetic[N]) run(c *command.Ctx, r *increxCall) {
	by, lower, upper, ok := a.operands(c, r)
	if !ok {
		return
	}
	at, ok := r.expiry(c)
	if !ok {
		return
	}
	e, found := c.Write(c.Argv[1])
	if !c.Typed(e, found, value.String) {
		return
	}
	old := a.zero
	if found {
		old, ok = a.number(c, "value", e.Bytes(c.Scratch))
		if !ok {
			return
		}
		if a.infinite(old) {
			c.Fail("ERR value cannot be Infinity")
			return
		}
	}
	sum, within := a.clampedSum(old, by, lower, upper)
	applied, ok := a.sub(sum, old)
	switch {
	case r.nx && found, r.xx && !found, !within && !r.saturate:
		sum, applied = old, a.zero
	case !ok:
		c.Fail(a.overflow)
		return
	default:
		volatile := found && e.ExpireAt() != store.NoExpire
		if volatile && r.enx || !volatile && r.ttl == persist {
			at = store.KeepTTL
		}
		a.write(c, sum, at, found)
	}
	c.Out.Array(2)
	a.reply(c.Out, sum)
	a.reply(c.Out, applied)
}

// write stores, publishes and propagates the result.
func (a *arithmetic[N]) write(c *command.Ctx, n N, at int64, found bool) {
	key := c.Argv[1]
	if at >= 0 && c.ExpiresAtOnce(at) {
		if found {
			deleteKey(c, key)
		}
		return
	}
	text := a.store(c, key, n, at)
	if !found {
		c.Created(key)
	}
	c.Notify(command.EventString, a.event, key)
	if at >= 0 {
		c.Notify(command.EventGeneric, "expire", key)
	} else if at == store.NoExpire {
		c.Notify(command.EventGeneric, "persist", key)
	}
	propagateValue(c, key, text, at)
}
