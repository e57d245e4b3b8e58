// Package expiry has the arguments and replies that the commands for the expiry of hash fields and of set members share. It must not
// know how either is stored.
package expiry

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// The replies for one element.
const (
	Missing   = -2
	Permanent = -1
	Refused   = 0 // the condition was not met
	Done      = 1
	Deleted   = 2 // the time had passed
)

// latestTime returns the latest expiry time that a call may set, in Unix milliseconds.
func latestTime(c *command.Ctx) int64 {
	if c.Cmd.Group == command.Hash { // the limit of Redis 8.8 and of a replica of the previous release
		return 1<<46 - 2
	}
	return 1<<46 - 1
}

// Time reads argument i as a time in units of unit ms from base. The result is at least 1, because 0 means never. If ok is false,
// the call has failed.
func Time(c *command.Ctx, i int, base, unit int64) (at int64, ok bool) {
	at, ok = c.Int(i)
	switch maxTime := latestTime(c); {
	case !ok:
		return 0, false
	case at < 0:
		c.Fail(resp.ErrFieldTimeNegative)
		return 0, false
	case at > maxTime/unit || at*unit > maxTime-base:
		c.Fail(resp.ErrInvalidExpire(c.Cmd.LowerName()))
		return 0, false
	}
	return max(at*unit+base, 1), true
}

// Option reads argument i as EX, PX, EXAT or PXAT, and the time after it. found is false for another word. If bad is true, the call
// has failed.
func Option(c *command.Ctx, i int) (at int64, found, bad bool) {
	word := command.TimeWordOf(c.Argv[i])
	if word == command.NoTime {
		return 0, false, false
	}
	if i+1 >= len(c.Argv) {
		c.Fail(resp.ErrFieldTimeMissing)
		return 0, true, true
	}
	base, unit := word.Scale(c.Txn.Now())
	at, ok := Time(c, i+1, base, unit)
	return at, true, !ok
}

// Remaining is the reply of HTTL, STTL and their relatives for an element: its time in units of unit ms from base, rounded up.
func Remaining(at int64, exists bool, base, unit int64) int64 {
	switch {
	case !exists:
		return Missing
	case at == 0:
		return Permanent
	}
	return (at - base + unit - 1) / unit
}

// AnswerMissing replies Missing for each element.
func AnswerMissing(c *command.Ctx, elements [][]byte) {
	c.Out.Array(len(elements))
	for range elements {
		c.Out.Int(Missing)
	}
}

// AppendFirst appends rest[0] to list. A list of one element, the usual case, aliases the request instead of being allocated.
func AppendFirst(list, rest [][]byte) [][]byte {
	if list == nil {
		return rest[:1:1]
	}
	return append(slices.Grow(list, min(len(rest), 64)), rest[0])
}

// ScratchInt formats n after the current content of c.Scratch, which may be the collection.
func ScratchInt(c *command.Ctx, n int64) []byte {
	from := len(c.Scratch)
	c.Scratch = strconv.AppendInt(c.Scratch, n, 10)
	return c.Scratch[from:]
}
