package crossshard

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/store/slot"
)

// This file encodes the argument and the reply of CLUSTER TXNSTEP. docs/internals/formats.md specifies the format.

var errMalformed = errors.New("malformed message of a cross-shard transaction")

// coder reads or writes a message, so that one function describes each layout. Decoded byte strings alias the input.
type coder struct {
	buf     []byte
	reading bool
	bad     bool
	words   [][]byte // unused memory for the arguments of decoded calls
}

type unsigned interface {
	~uint8 | ~uint16 | ~uint64 | ~int | ~int64
}

func number[T unsigned](c *coder, v *T, most uint64) {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	n, size := binary.Uvarint(c.buf)
	if size <= 0 || n > most {
		c.bad, c.buf = true, nil
		return
	}
	*v, c.buf = T(n), c.buf[size:]
}

func (c *coder) flag(v *bool) {
	var n uint8
	if *v {
		n = 1
	}
	number(c, &n, 1)
	if c.reading {
		*v = n == 1
	}
}

// length codes the length of a list or a string. Every element takes at least one byte.
func (c *coder) length(n int) int {
	number(c, &n, math.MaxInt32)
	if c.reading && (c.bad || n > len(c.buf)) {
		c.bad, c.buf = true, nil
		return 0
	}
	return n
}

func (c *coder) bytes(v *[]byte) {
	if n := c.length(len(*v)); c.reading {
		*v, c.buf = c.buf[:n:n], c.buf[n:]
	} else {
		c.buf = append(c.buf, *v...)
	}
}

func (c *coder) text(v *string) {
	b := []byte(*v)
	c.bytes(&b)
	if c.reading {
		*v = string(b)
	}
}

func list[T any](c *coder, v *[]T, element func(*T)) {
	if n := c.length(len(*v)); c.reading && n > 0 {
		*v = make([]T, n)
	}
	for i := range *v {
		element(&(*v)[i])
	}
}

func (c *coder) slot(s *slot.Slot) { number(c, s, slot.Count-1) }

func (c *coder) id(id *txn.ID) {
	number(c, &id.Origin, math.MaxUint64)
	number(c, &id.Seq, math.MaxUint64)
}

func (c *coder) call(call *txn.Call) {
	number(c, &call.DB, math.MaxInt32)
	if n := c.length(len(call.Argv)); c.reading {
		if len(c.words) < n {
			c.words = make([][]byte, max(n, min(len(c.buf)/16, 64)))
		}
		call.Argv, c.words, c.bad = c.words[:n:n], c.words[n:], c.bad || n == 0
	}
	for i := range call.Argv {
		c.bytes(&call.Argv[i])
	}
}

// sizeHint estimates the length of an encoded request.
func sizeHint(r *txn.Request) int {
	n := int(txn.Size(r.Calls)) + 8*len(r.Calls) + 96
	if l := r.Lock; l != nil {
		n += int(txn.Size(l.Checks)) + 8*len(l.Checks) + 4*len(l.Slots)
	}
	return n
}

func (c *coder) request(r *txn.Request) {
	if !c.reading {
		c.buf = slices.Grow(c.buf, sizeHint(r))
	}
	number(c, &r.Kind, math.MaxUint8)
	number(c, &r.Then, math.MaxUint8)
	c.id(&r.ID)
	c.flag(&r.Recovery)
	c.slot(&r.Slot)
	c.slot(&r.Home)
	list(c, &r.Others, c.slot)
	list(c, &r.Calls, c.call)
	if r.Kind == txn.Forget {
		list(c, &r.Also, c.id)
	}
	if (r.Kind == txn.Prepare || r.Kind == txn.Decide) && c.optional(r.Receives) {
		c.flag(&r.Receives)
	}
	if r.Kind != txn.Hold {
		return
	}
	if c.reading {
		r.Lock = new(txn.Lock)
	}
	l := r.Lock
	c.flag(&l.Exclusive)
	c.text(&l.User)
	number(c, &l.Proto, 3)
	list(c, &l.Slots, c.slot)
	list(c, &l.Watched, c.slot)
	list(c, &l.Reads, c.call)
	list(c, &l.Operands, c.call)
	list(c, &l.Checks, c.call)
	c.flag(&l.Grows)
	list(c, &l.Scripts, c.bytes)
	for _, limit := range []*int64{&l.Limits.OperandBytes, &l.Limits.ReadBytes, &l.Limits.LateReadBytes} {
		number(c, limit, math.MaxInt64/2)
	}
	number(c, &l.Extension, math.MaxInt64)
	// A field is written if it or a later one is set.
	hasFull := l.Full || l.Reader
	hasLogin := l.Login != 0 || hasFull
	hasGroups := l.Groups != 0 || hasLogin
	if c.optional(l.Order != txn.InTurn || hasGroups) {
		number(c, &l.Order, uint64(txn.AtOnce))
	}
	if c.optional(hasGroups) {
		number(c, &l.Groups, math.MaxUint64)
	}
	if c.optional(hasLogin) {
		number(c, &l.Login, math.MaxUint8)
	}
	if c.optional(hasFull) {
		c.flag(&l.Full)
	}
	if c.optional(l.Reader) {
		c.flag(&l.Reader)
	}
	if c.reading && (len(l.Slots) == 0 || l.Proto < 2) {
		c.bad = true
	}
}

func (c *coder) response(r *txn.Response) {
	if !c.reading {
		c.buf = slices.Grow(c.buf, 32+8*len(r.Results))
	}
	number(c, &r.Status, uint64(txn.Lost))
	c.text(&r.Err)
	number(c, &r.OperandBytes, math.MaxInt64)
	list(c, &r.Reads, c.bytes)
	list(c, &r.Results, c.bytes)
	if c.optional(true) {
		number(c, &r.Epoch, math.MaxUint64)
		list(c, &r.Blocked, c.slot)
	}
}

// optional reports whether to code the trailing fields, which a sender may omit.
func (c *coder) optional(write bool) bool {
	return c.reading && len(c.buf) > 0 || !c.reading && write
}

func encode[T any](v *T, layout func(*coder, *T)) []byte {
	var c coder
	layout(&c, v)
	return c.buf
}

// decode ignores trailing bytes, so that later releases can append fields.
func decode[T any](b []byte, layout func(*coder, *T)) (*T, error) {
	c, v := coder{buf: b, reading: true}, new(T)
	layout(&c, v)
	if c.bad {
		return nil, errMalformed
	}
	return v, nil
}
