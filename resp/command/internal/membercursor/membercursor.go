// Package membercursor marks the cursors of HSCAN, SSCAN and ZSCAN for endpoint clients. Each process orders the members of a
// collection differently, so a walk starts again when another process has taken over the key.
package membercursor

import (
	"math/rand/v2"

	"github.com/sextantdb/sextant/resp/command"
)

const (
	// A marked cursor is mark*positions + position.
	positions = 1 << 32
	// marks keeps it within the 14 digits with which Lua and PHP print a float.
	marks = 100_000_000_000_000 / positions
	// oversized flags an unmarked position that would look like a marked one. It takes a table of billions of members.
	oversized = 1 << 52
)

// ownMark identifies this process, like the hash seeds that decide the order. It is never 0.
var ownMark = 1 + rand.Uint64N(marks-1)

// Parse is command.Ctx.Cursor, but returns the position at which this process continues.
func Parse(c *command.Ctx, i int) (position uint64, ok bool) {
	cursor, ok := c.Cursor(i)
	return decode(cursor, ownMark, onOwner(c)), ok
}

// Of returns the cursor for a position.
func Of(c *command.Ctx, position uint64) uint64 {
	if !onOwner(c) {
		return position
	}
	return encode(position, ownMark)
}

// onOwner reports whether the call runs for an endpoint client on the owner of its key. Any other walk may alternate between
// processes, such as replicas or the entry nodes that run a script on copies, and would never end if it started again each time.
func onOwner(c *command.Ctx) bool { return c.Sess.Endpoint() || c.Host.Participates() }

func encode(position, mark uint64) uint64 {
	switch {
	case position == 0:
		return 0
	case position >= positions:
		return position | oversized
	}
	return mark*positions + position
}

func decode(cursor, own uint64, restart bool) uint64 {
	switch mark := cursor / positions; {
	case mark == own:
		return cursor % positions
	case mark == 0 || !restart:
		return cursor
	case mark < marks:
		return 0
	}
	return cursor &^ oversized
}
