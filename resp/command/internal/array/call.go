package array

import (
	"bytes"
	"math"
	"strconv"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errIndex resp.Error = "ERR invalid array index"
	errLimit resp.Error = "ERR LIMIT must be positive"
)

// call is one command with its buffers. A method that returns ok has replied with an error if ok is false.
type call struct {
	*command.Ctx

	entry store.Entry
	found bool
	array *value.SparseArray // set by open; empty if the key does not exist

	view     value.SparseArray // of a payload
	unpacked value.SparseArray // the copy of a payload that is being edited
	payload  []byte
}

var calls = sync.Pool{New: func() any { return new(call) }}

func handler(run func(*call)) func(*command.Ctx) {
	return func(ctx *command.Ctx) {
		c := calls.Get().(*call)
		c.Ctx = ctx
		run(c)
		c.Ctx, c.entry, c.array, c.view = nil, store.Entry{}, nil, value.SparseArray{}
		calls.Put(c)
	}
}

// open looks up the key, for writing if the command writes.
func (c *call) open() (ok bool) {
	if c.Cmd.Flags&command.Write != 0 {
		c.entry, c.found = c.Write(c.Argv[1])
	} else {
		c.entry, c.found = c.Read(c.Argv[1])
	}
	if !c.Typed(c.entry, c.found, value.Array) {
		return false
	}
	c.array = &c.view
	if c.found {
		v := c.entry.Value()
		c.array = v.ReadArray(&c.view)
	}
	return true
}

// edit makes the open array writable. The caller must change it and then call commit.
func (c *call) edit() *value.SparseArray {
	if c.found && c.entry.Object() != nil {
		c.array = &c.Txn.EditEntry(c.entry, c.Argv[1]).(*value.LargeArray).Array
		return c.array
	}
	var payload []byte
	if c.found {
		payload = c.entry.Payload()
	}
	c.unpacked.Load(payload)
	c.array = &c.unpacked
	return c.array
}

// commit stores the edited array, or deletes the key if it is empty, and publishes the command's event.
func (c *call) commit() {
	key, a, expireAt := c.Argv[1], c.array, store.NoExpire
	if c.found {
		expireAt = c.entry.ExpireAt()
	}
	empty := a.Count() == 0
	switch {
	case empty:
		c.Txn.Delete(key)
	case a.Packed():
		c.payload = a.AppendPayload(c.payload[:0])
		c.Txn.SetPayload(key, value.Array, value.SlicedArray, c.payload, expireAt)
	case a == &c.unpacked:
		c.Txn.SetObject(key, &value.LargeArray{Array: c.unpacked}, expireAt)
		c.unpacked = value.SparseArray{}
	}
	if !c.found {
		c.Created(key)
	}
	c.Notify(command.EventArray, c.Cmd.LowerName(), key)
	if empty {
		c.Notify(command.EventGeneric, "del", key)
	}
}

// parseUint reads an index or a cursor. Like Redis, it falls back to the syntax of C's strtoull.
func parseUint(text []byte) (n uint64, ok bool) {
	if signed, ok := value.ParseInt(text); ok {
		return uint64(signed), signed >= 0
	}
	digits, negative := bytes.CutPrefix(bytes.TrimLeft(text, " \t\n\v\f\r"), []byte("-"))
	if !negative {
		digits = bytes.TrimPrefix(digits, []byte("+"))
	}
	n, err := strconv.ParseUint(string(digits), 10, 64)
	if negative {
		n = -n
	}
	return n, err == nil
}

func (c *call) index(arg int) (index uint64, ok bool) {
	index, ok = parseUint(c.Argv[arg])
	if !ok || index > value.ArrayMaxIndex {
		c.Fail(errIndex)
		return 0, false
	}
	return index, true
}

// checkIndexes validates every step-th argument after the key.
func (c *call) checkIndexes(step int) (ok bool) {
	for arg := 2; arg < len(c.Argv); arg += step {
		if _, ok := c.index(arg); !ok {
			return false
		}
	}
	return true
}

// checkedIndex returns an argument that checkIndexes has accepted.
func (c *call) checkedIndex(arg int) uint64 {
	index, _ := parseUint(c.Argv[arg])
	return index
}

// bounds reads the two indexes after the key.
func (c *call) bounds() (from, to uint64, ok bool) {
	from, ok = c.index(2)
	if ok {
		to, ok = c.index(3)
	}
	return from, to, ok
}

func (c *call) limit(arg int) (n int64, ok bool) {
	n, ok = c.Int(arg)
	return n, ok && c.require(n > 0, errLimit)
}

func (c *call) require(condition bool, err resp.Error) (ok bool) {
	if !condition {
		c.Fail(err)
	}
	return condition
}

func (c *call) requireArity(condition bool) (ok bool) {
	if !condition {
		c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
	}
	return condition
}

// replyIndex writes a big number if the index exceeds the range of RESP integers.
func (c *call) replyIndex(index uint64) {
	if index > math.MaxInt64 {
		c.Out.BigNumber(strconv.FormatUint(index, 10))
	} else {
		c.Out.Uint(index)
	}
}
