package json

import (
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errNoKey      resp.Error = "ERR could not perform this operation on a key that doesn't exist"
	errNoPath     resp.Error = "ERR Path does not exist"
	errNotArray              = errNoPath + " or not an array"
	errNotObject             = errNoPath + " or not an object"
	errWrongValue resp.Error = "WRONGTYPE wrong type of path value - expected "
)

// call is one command with its buffers. A method that returns ok has replied with an error if ok is false.
type call struct {
	*command.Ctx

	builder value.JSONBuilder
	path    value.JSONPath
	query   value.JSONQuery
	printer value.JSONPrinter
	allowed map[value.Object]bool // see allowSteps

	pathAt   int  // the index of path in Argv
	computes bool // compile accepts an expression

	// The key that was opened last. root is zero if the key does not exist.
	key      []byte
	entry    store.Entry
	root     value.JSONNode
	expireAt int64

	editor   value.JSONEditor // its Doc is nil until the first edit of the key
	unpacked value.JSONDoc    // the copy of a payload that is being edited

	values      []value.JSONNode
	usedWide    bool             // an update has computed with integers beyond int64
	results     []value.JSONNode // of an update, by match
	order       []int            // indexes of results, in edit order
	lastResult  int              // the index of the last match that was updated
	copiedBytes int64            // see mayCopy

	journalBytes int64 // see fitsJournal

	replyStart, replyLimit int
}

var calls = sync.Pool{New: func() any { return new(call) }}

func handler(run func(*call)) func(*command.Ctx) {
	return func(ctx *command.Ctx) {
		c := calls.Get().(*call)
		c.Ctx, c.replyStart, c.replyLimit = ctx, ctx.Out.Len(), baseReplyBytes
		c.query.Unlimited, c.copiedBytes = ctx.Propagated(), 0
		c.path.PreferBasic, c.journalBytes = ctx.Obeys(), 0
		run(c)
		c.reset()
		calls.Put(c)
	}
}

func (c *call) reset() {
	const keptBytes, keptItems = 256 << 10, 1024
	c.builder.Reset()
	c.query.Reset()
	c.allowed, c.computes = nil, false
	c.printer = (value.JSONPrinter{Buf: c.printer.Buf[:0]})
	if cap(c.printer.Buf) > keptBytes {
		c.printer.Buf = nil
	}
	if cap(c.values)+cap(c.results)+cap(c.order) > keptItems {
		c.values, c.results, c.order = nil, nil, nil
	}
	c.Ctx, c.key, c.entry, c.root, c.editor.Doc = nil, nil, store.Entry{}, value.JSONNode{}, nil
}

// Fail replaces any partial reply with an error.
func (c *call) Fail(err resp.Error) {
	c.Out.Truncate(c.replyStart)
	c.Ctx.Fail(err)
}

func (c *call) check(err error) (ok bool) {
	if err != nil {
		c.Fail(resp.Error("ERR " + err.Error()))
	}
	return err == nil
}

func (c *call) resp3() bool { return c.Sess.Proto() == 3 }

func (c *call) exists() bool { return c.root.Kind() != 0 }

// open looks up a key, for writing if the command writes.
func (c *call) open(key []byte) (ok bool) {
	if !c.lookUp(key) {
		c.Fail(resp.ErrWrongType)
		return false
	}
	return true
}

// lookUp reports false if the key has another type.
func (c *call) lookUp(key []byte) bool {
	var found bool
	if c.Cmd.Flags&command.Write != 0 {
		c.entry, found = c.Write(key)
	} else {
		c.entry, found = c.Read(key)
	}
	c.key, c.root, c.expireAt = key, (value.JSONNode{}), store.NoExpire
	if !found || c.entry.Type() != value.JSON {
		return !found
	}
	v := c.entry.Value()
	c.root, c.expireAt = v.JSONRoot(), c.entry.ExpireAt()
	c.replyLimit += replyBytesPerByte * int(c.root.DocumentBytes())
	c.allowSteps(v.Object)
	return true
}

// allowSteps adds the allowance for the open key. A large document counts once, however often the command names it.
func (c *call) allowSteps(large value.Object) {
	if large != nil && c.Cmd.SoleKey() <= 0 {
		if c.allowed[large] {
			return
		}
		if c.allowed == nil {
			c.allowed = map[value.Object]bool{}
		}
		c.allowed[large] = true
	}
	c.query.Allow(c.root)
}

var legacyRoot = []byte(".")

// compile reads the path in argument i. The default is the legacy path of the root.
func (c *call) compile(i int) (ok bool) {
	if i >= len(c.Argv) {
		return c.check(c.path.Compile(legacyRoot))
	}
	c.pathAt = i
	ok = c.check(c.path.Compile(c.Argv[i]))
	if ok && c.path.Computed() && !c.computes {
		c.Fail("ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP")
		return false
	}
	return ok
}

// openPath handles the arguments "key [path]".
func (c *call) openPath() (ok bool) { return c.compile(2) && c.open(c.Argv[1]) }

// atMost refuses more than n words.
func (c *call) atMost(n int) (ok bool) {
	if len(c.Argv) > n {
		c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
	}
	return len(c.Argv) <= n
}

func (c *call) parse(text []byte, precision value.JSONPrecision) (v value.JSONParsed, ok bool) {
	v, err := c.builder.Parse(text, precision)
	return v, c.check(err)
}

// eachMatch streams the matches of the path. visit may fail the command.
func (c *call) eachMatch(visit func(i int, v value.JSONNode)) (n int, ok bool) {
	n, err := c.query.Each(c.root, &c.path, visit)
	return n, c.Err == "" && c.check(err)
}

// firstMatch returns the zero node if the path has no match.
func (c *call) firstMatch() (first value.JSONNode, ok bool) {
	_, ok = c.eachMatch(func(i int, v value.JSONNode) {
		if i == 0 {
			first = v
		}
	})
	return first, ok
}

func (c *call) locateMatches() (matches []value.JSONMatch, ok bool) {
	matches, err := c.query.Locate(c.root, &c.path)
	return matches, c.check(err) && c.mayJournal(matches)
}

// edit returns the editor of the open key, which must exist. The first edit invalidates root and all nodes below it.
func (c *call) edit() *value.JSONEditor {
	switch {
	case c.editor.Doc != nil:
	case c.entry.Object() != nil:
		c.editor.Doc = &c.Txn.EditEntry(c.entry, c.key).(*value.LargeJSON).Doc
	default:
		c.unpacked.Load(c.entry.Payload())
		c.editor.Doc = &c.unpacked
	}
	return &c.editor
}

// commit stores the edited document and publishes the event. It does nothing if there was no edit.
func (c *call) commit(event string) {
	doc := c.editor.Doc
	if doc == nil {
		return
	}
	c.editor.Doc = nil
	if doc == &c.unpacked || doc.Packed() {
		c.store(doc, event)
		return
	}
	c.Notify(command.EventModule, event, c.key)
}

// store makes the open key hold doc. The key keeps its expiry time.
func (c *call) store(doc *value.JSONDoc, event string) {
	if v := value.JSONValue(doc); !c.Txn.SetValue(c.key, &v, c.expireAt) {
		c.Created(c.key)
	}
	c.Notify(command.EventModule, event, c.key)
}
