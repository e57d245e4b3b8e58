package journal

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// Effects holds the writes of one unit (a command, transaction or script) as RESP commands. It is reusable.
type Effects struct {
	// Buf holds the commands, RESP-encoded.
	Buf []byte
	// Marks has one entry per command.
	Marks []EffectMark
	// Off makes Append do nothing: the journal has no reader.
	Off bool
	// Withhold excludes readers from the commands appended next.
	Withhold Targets
	// Partly reports that at least one command excludes a reader.
	Partly bool
	// Apart says that the commands do not belong together: no MULTI around them.
	Apart bool
	// Links are the pairs of keys that the commands use together, although they may name only one.
	Links []Link

	// borrowed says that Buf is the caller's memory, and own is the buffer that Clear puts back. See AppendBorrowed.
	borrowed bool
	own      []byte
}

// Link names the two time series of a compaction rule.
type Link struct {
	DB   int
	Keys [2]string
}

// EffectMark says which database a command in Effects.Buf is for and where it ends.
type EffectMark struct {
	DB       int
	End      int
	Withheld Targets
}

// Targets is a set of journal readers. The values match redis.set_repl.
type Targets uint8

const (
	ToAOF Targets = 1 << iota
	ToReplicas
	ToAll = ToAOF | ToReplicas
)

// Append adds one command for database db.
func (e *Effects) Append(db int, argv ...[]byte) {
	e.AppendExcept(db, e.Withhold, argv)
}

// AppendEncoded is Append of a command as resp.AppendCommand writes it.
func (e *Effects) AppendEncoded(db int, encoded []byte) {
	if e.wanted(e.Withhold) {
		e.reserve(len(encoded))
		e.Buf = append(e.Buf, encoded...)
		e.mark(db, e.Withhold)
	}
}

// BorrowFrom is the size from which AppendBorrowed avoids the copy.
const BorrowFrom = 4 << 10

// AppendBorrowed is AppendEncoded, but refers to a large first command instead of copying it. It never writes to encoded.
// REQUIRES: encoded stays unchanged while Buf is read, and Buf is not truncated except by Clear.
func (e *Effects) AppendBorrowed(db int, encoded []byte) {
	if len(encoded) < BorrowFrom || !e.Empty() || !e.wanted(e.Withhold) {
		e.AppendEncoded(db, encoded)
		return
	}
	e.borrowed, e.own, e.Buf = true, e.Buf, slices.Clip(encoded)
	e.mark(db, e.Withhold)
}

// AppendExcept is Append with withheld in place of e.Withhold.
func (e *Effects) AppendExcept(db int, withheld Targets, argv [][]byte) {
	if e.wanted(withheld) {
		if len(e.Buf) >= doubleFrom {
			n := framingBytes
			for _, arg := range argv {
				n += framingBytes + len(arg)
			}
			e.reserve(n)
		}
		e.Buf = resp.AppendCommand(e.Buf, argv...)
		e.mark(db, withheld)
	}
}

const (
	doubleFrom   = 256 << 10
	framingBytes = 16 // the most that RESP adds to an argument
)

// reserve doubles a large buffer that lacks room for n bytes. append would grow it by a quarter at a time, leaving garbage
// of four times its size, and would make the unused part resident by clearing it.
func (e *Effects) reserve(n int) {
	if used := len(e.Buf); used >= doubleFrom && used+n > cap(e.Buf) {
		e.Buf = append(make([]byte, 0, 2*used+n), e.Buf...)
	}
}

func (e *Effects) wanted(withheld Targets) bool { return !e.Off && withheld != ToAll }

// mark ends the command that was put into Buf.
func (e *Effects) mark(db int, withheld Targets) {
	e.Marks = append(e.Marks, EffectMark{db, len(e.Buf), withheld})
	e.Partly = e.Partly || withheld != 0
}

// Empty reports whether there is nothing to propagate.
func (e *Effects) Empty() bool { return len(e.Marks) == 0 }

// Clear forgets the effects.
func (e *Effects) Clear() {
	if e.borrowed {
		e.borrowed, e.own, e.Buf = false, nil, e.own
	}
	e.Buf = e.Buf[:0]
	e.Marks = e.Marks[:0]
	e.Withhold, e.Partly = 0, false
	if len(e.Links) > 0 {
		clear(e.Links)
		e.Links = e.Links[:0]
	}
}

// effectsKept is how many bytes of Buf Shrink leaves.
const effectsKept = 4 << 20

// Shrink releases a borrowed or oversized buffer, discarding its effects.
func (e *Effects) Shrink() {
	if e.borrowed {
		e.Clear()
	}
	if cap(e.Buf) > effectsKept {
		e.Buf, e.Marks = nil, nil
	}
}

var wordHDel, wordSRem = []byte("HDEL"), []byte("SREM")

// AppendExpired adds deletions for the keys, hash fields and set members that expired in t, regardless of Withhold.
// deletion is DEL or UNLINK.
func (e *Effects) AppendExpired(t *store.Txn, deletion []byte) {
	if e.Off {
		return
	}
	for _, k := range t.Expired() {
		e.AppendExcept(k.DB, 0, [][]byte{deletion, k.Key})
	}
	for _, n := range t.ExpiredFields() {
		name := wordHDel
		if n.Type == value.Set {
			name = wordSRem
		}
		e.AppendExcept(n.DB, 0, append([][]byte{name, n.Key}, n.Fields...))
	}
}
