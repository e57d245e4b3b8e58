package generic

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

func del(c *command.Ctx) {
	n := int64(0)
	for _, key := range c.Argv[1:] {
		if c.Txn.Delete(key) {
			n++
			c.Notify(command.EventGeneric, "del", key)
		}
	}
	c.Out.Int(n)
}

func exists(c *command.Ctx) {
	n := int64(0)
	for _, key := range c.Argv[1:] {
		if _, found := c.Peek(key); found {
			n++
		}
	}
	c.Out.Int(n)
}

// touch touches also for a client that said NO-TOUCH: it is what the command is for.
func touch(c *command.Ctx) {
	n := int64(0)
	for _, key := range c.Argv[1:] {
		if _, found := c.Txn.Lookup(key, 0); found {
			n++
		} else {
			c.Notify(command.EventMiss, "keymiss", key)
		}
	}
	c.Out.Int(n)
}

func typeOf(c *command.Ctx) {
	if e, found := c.Peek(c.Argv[1]); found {
		c.Out.Simple(e.Type().String())
	} else {
		c.Out.Simple("none")
	}
}

// randomkey deletes the expired keys it comes upon, as any lookup does, and draws again.
func randomkey(c *command.Ctx) {
	view := c.Txn.View()
	defer c.Txn.SetView(view)
	var dead []byte
	for {
		if view == store.ViewPrimary {
			c.Txn.SetView(store.ViewStream)
		}
		e, found := c.Txn.RandomKey()
		c.Txn.SetView(view)
		switch {
		case !found:
			c.Out.Null()
			return
		case view != store.ViewPrimary || !expired(c, e):
			c.Out.Bulk(e.Key())
			return
		case inHeldSlot(c, e): // draw among the live keys, without deleting any
			view = store.ViewReplica
			c.Txn.SetView(view)
			continue
		}
		dead = append(dead[:0], e.Key()...)
		c.Txn.Exists(dead)
	}
}

func scan(c *command.Ctx) {
	cursor, ok := parseCursor(c.Argv[1])
	if !ok {
		c.Fail(resp.ErrInvalidCursor)
		return
	}
	count := int64(command.DefaultScanCount)
	var pattern []byte
	var typ value.Type
	typed, known := false, false
	for i := 2; i < len(c.Argv); i += 2 {
		word := c.Argv[i]
		switch {
		case i+1 == len(c.Argv):
			c.Fail(resp.ErrSyntax)
			return
		case command.Is(word, "COUNT"):
			if count, ok = c.Int(i + 1); !ok {
				return
			}
			if count < 1 {
				c.Fail(resp.ErrSyntax)
				return
			}
		case command.Is(word, "MATCH"):
			if pattern = c.Argv[i+1]; !c.CheckPatterns(pattern) {
				return
			} else if len(pattern) == 1 && pattern[0] == '*' {
				pattern = nil
			} else if pattern == nil {
				pattern = []byte{}
			}
		case command.Is(word, "TYPE"):
			typ, known = value.ParseType(c.Argv[i+1])
			typed = true
		default:
			c.Fail(resp.ErrSyntax)
			return
		}
	}
	stamp := groupsStamp(c.Txn.Store())
	if stamp != 0 && cursor != 0 && cursor&^positionMask != stamp { // keys have moved between slots, so the scan starts over
		c.Out.Array(2)
		c.Out.BulkUint(stamp)
		c.Out.Array(0)
		return
	} else if stamp != 0 {
		cursor &= positionMask
	}
	found, dead := resp.NewWriter(c.Scratch[:0], resp.RESP2), names(nil)
	matcher := glob.NewMatcher(pattern)
	n := 0
	// Redis deletes the expired keys that a scan meets. So they must be seen here; what becomes
	// of them is for the eyes of the client to decide.
	view := c.Txn.View()
	c.Txn.SetView(store.ViewStream)
	cursor = c.Txn.Scan(cursor, int(min(count, math.MaxInt32)), c.OnlySlots, func(e store.Entry) {
		switch {
		case pattern != nil && !matcher.Match(e.Key()):
		case view != store.ViewStream && expired(c, e):
			if !inHeldSlot(c, e) {
				dead.add(e.Key())
			}
		case typed && (!known || e.Type() != typ):
		default:
			found.Bulk(e.Key())
			n++
		}
	})
	c.Txn.SetView(view)
	dead.each(func(key []byte) { c.Txn.Exists(key) }) // the scan itself must not change anything
	if cursor != 0 {
		cursor |= stamp
	}
	c.Out.Array(2)
	c.Out.BulkUint(cursor)
	c.Out.Array(n)
	c.Scratch = found.Bytes()
	for piece := range slices.Chunk(c.Scratch, resp.ChunkBytes) {
		c.Out.Raw(piece)
	}
}

// positionMask is the part of a cursor that Txn.Scan returns.
const positionMask = 1<<48 - 1

// groupsStamp returns the high bits of a cursor, which change with the key groups. It is 0 if those have never changed.
func groupsStamp(s *store.Store) uint64 {
	if epoch := s.GroupsEpoch(); epoch != 0 {
		return uint64(1+epoch%31) * (positionMask + 1)
	}
	return 0
}

func expired(c *command.Ctx, e store.Entry) bool {
	at := e.ExpireAt()
	return at != store.NoExpire && at < c.Txn.Now()
}

// inHeldSlot reports whether a cross-shard transaction holds the slot of e. The transaction runs at an earlier time, at which e
// may not have expired.
func inHeldSlot(c *command.Ctx, e store.Entry) bool {
	return c.Txn.Store().Held(c.Txn.Store().Slot(e.Key()))
}

// names is a list of names in one piece of memory, each after its length.
type names []byte

func (l *names) add(name []byte) { *l = append(binary.AppendUvarint(*l, uint64(len(name))), name...) }

func (l *names) each(do func([]byte)) {
	for rest := *l; len(rest) > 0; {
		n, skip := binary.Uvarint(rest)
		do(rest[skip:][:n])
		rest = rest[skip:][n:]
	}
}

// parseCursor reads a cursor as C's strtoul reads it, for cursors are sent back as they came:
// a sign is allowed, and nothing at all is 0.
func parseCursor(b []byte) (uint64, bool) {
	if len(b) == 0 {
		return 0, true
	}
	neg := b[0] == '-'
	if neg || b[0] == '+' {
		b = b[1:]
	}
	n, err := strconv.ParseUint(string(b), 10, 64)
	if neg {
		n = -n
	}
	return n, err == nil
}
