package sketch

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errNotFound   resp.Error = "ERR not found"
	errItemExists resp.Error = "ERR item exists"
	errBadData    resp.Error = "ERR received bad data"
	errNoMemory   resp.Error = "OOM command not allowed: the sketch does not fit in 'maxmemory'."

	// scanDumpBytes bounds a reply to SCANDUMP.
	scanDumpBytes = 16 << 20
)

// explain returns the reply for an error of a sketch operation. other is for errors that are not about its size.
func explain(err error, other resp.Error) resp.Error {
	switch {
	case errors.Is(err, work.ErrLimit):
		return work.ErrLimit
	case errors.Is(err, value.ErrSketchNoMemory):
		return errNoMemory
	case errors.Is(err, value.ErrSketchTooLarge):
		return resp.Errorf("ERR Insufficient memory: %v", err)
	}
	return other
}

func wrongArity(c *command.Ctx) { c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName())) }

// as returns the sketch of an entry. If there is none of that type, it fails the command.
func as[S value.Sketch](c *command.Ctx, e store.Entry, found bool, missing resp.Error) (s S, ok bool) {
	if !found {
		c.Fail(missing)
		return s, false
	}
	v := e.Value()
	s, ok = v.Sketch().(S)
	if !ok {
		c.Fail(resp.ErrWrongType)
	}
	return s, ok
}

// source looks up a sketch for reading.
func source[S value.Sketch](c *command.Ctx, key []byte, missing resp.Error) (S, bool) {
	e, found := c.Read(key)
	return as[S](c, e, found, missing)
}

// target is the sketch under the command's key. The handler calls edit before it changes the sketch, and commit if it has.
type target[S value.Sketch] struct {
	sketch S
	entry  store.Entry
	// created means that the key does not hold the sketch yet.
	created, editing bool
}

// openTarget looks up the command's key. If missing is empty, an absent key is no error and sets created.
func openTarget[S value.Sketch](c *command.Ctx, missing resp.Error) (t target[S], ok bool) {
	e, found := c.Write(c.Argv[1])
	return targetOf[S](c, e, found, missing)
}

func targetOf[S value.Sketch](c *command.Ctx, e store.Entry, found bool, missing resp.Error) (t target[S], ok bool) {
	t.entry = e
	if !found && missing == "" {
		t.created = true
		return t, true
	}
	t.sketch, ok = as[S](c, t.entry, found, missing)
	return t, ok
}

func (t *target[S]) edit(c *command.Ctx) S {
	if !t.created && !t.editing && t.entry.Object() != nil {
		c.Txn.AmendEntry(t.entry, c.Argv[1])
		t.editing = true
	}
	return t.sketch
}

func (t *target[S]) commit(c *command.Ctx) {
	if t.created {
		v := value.SketchValue(t.sketch)
		c.Txn.SetValue(c.Argv[1], &v, store.NoExpire)
		c.Created(c.Argv[1])
	} else if t.entry.Object() == nil { // the handler has changed a copy
		v := value.SketchValue(t.sketch)
		c.Txn.SetValue(c.Argv[1], &v, store.KeepTTL)
	} else {
		c.Txn.EditEntry(t.entry, c.Argv[1]) // amends again, in case MayAllocate has settled the memory count
	}
	c.Notify(command.EventModule, c.Cmd.LowerName(), c.Argv[1])
}

// create stores a new sketch and replies OK, unless its initialization has failed with err.
func create[S value.Sketch](c *command.Ctx, s S, err error, invalid resp.Error) {
	if err != nil {
		c.Fail(explain(err, invalid))
		return
	}
	t := target[S]{sketch: s, created: true}
	t.commit(c)
	c.Out.OK()
}

// vacant fails the command unless its key is absent.
func vacant[S value.Sketch](c *command.Ctx, exists resp.Error) bool {
	t, ok := openTarget[S](c, "")
	if ok && !t.created {
		c.Fail(exists)
	}
	return ok && t.created
}

// unused is vacant with the same error for keys of all types.
func unused(c *command.Ctx, exists resp.Error) bool {
	_, found := c.Write(c.Argv[1])
	if found {
		c.Fail(exists)
	}
	return !found
}

// option returns the index of the first argument that is the given word, from an index on, or -1.
func option(c *command.Ctx, from int, word string) int {
	if i := slices.IndexFunc(c.Argv[from:], func(arg []byte) bool { return command.Is(arg, word) }); i >= 0 {
		return from + i
	}
	return -1
}

// bounds describes an integer argument.
type bounds struct {
	low, high             int64
	malformed, outOfRange resp.Error // outOfRange defaults to malformed
}

func (b bounds) parse(c *command.Ctx, i int) (uint64, bool) {
	n, ok := value.ParseInt(c.Argv[i])
	switch {
	case ok && n >= b.low && n <= b.high:
		return uint64(n), true
	case ok && b.outOfRange != "":
		c.Fail(b.outOfRange)
	default:
		c.Fail(b.malformed)
	}
	return 0, false
}

func field(c *command.Ctx, name string, n uint64) {
	c.Out.Simple(name)
	c.Out.Int(int64(n))
}

// pointerTo constrains S to be a pointer to T, so that a function can allocate a sketch.
type pointerTo[T any] interface {
	*T
	value.Sketch
}

// loadChunk serves BF.LOADCHUNK and the internal commands that are modeled on it.
func loadChunk[T any, S pointerTo[T]](c *command.Ctx) {
	position, ok := value.ParseInt(c.Argv[2])
	if !ok {
		c.Fail("ERR Second argument must be numeric")
		return
	}
	switch t, ok := openTarget[S](c, ""); {
	case !ok:
	case t.created && position == 1:
		s := S(new(T))
		create(c, s, s.LoadHeader(c.Argv[3], c), errBadData)
	case t.created:
		c.Fail(errNotFound)
	default:
		switch err := t.edit(c).LoadChunk(position, c.Argv[3]); {
		case errors.Is(err, value.ErrSketchOffset):
			c.Fail("ERR invalid offset - no link found")
		case errors.Is(err, value.ErrSketchChunkSize):
			c.Fail("ERR invalid chunk - Too big for current filter")
		case err != nil:
			c.Fail(errBadData)
		default:
			t.commit(c)
			c.Out.OK()
		}
	}
}

// layered is a filter that SCANDUMP can read.
type layered interface {
	value.Sketch
	LayerEnd(offset uint64) uint64
	AppendRange(dst []byte, from, to uint64) []byte
}

// scanDump replies with the header or the chunk that follows a position. It reports false, without a reply, at the end.
func scanDump(c *command.Ctx, s layered, position int64) bool {
	if position < 0 || position > int64(s.Len()) {
		return false
	}
	var data []byte
	if position == 0 {
		data, position = s.Header(), 1
	} else {
		from := uint64(position - 1)
		data = s.AppendRange(c.Scratch, from, min(s.LayerEnd(from), from+scanDumpBytes))
		position += int64(len(data))
	}
	c.Out.Array(2)
	c.Out.Int(position)
	c.Out.Bulk(data)
	return true
}
