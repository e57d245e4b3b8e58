// Package scancursor encodes the position of a scan over all shards, as text for CLUSTERSCAN and as a number for SCAN on the cluster
// endpoint. It does not know the keyspace or the topology.
package scancursor

import (
	"crypto/rand"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/store/slot"
)

// Edge is the first and the last cursor of a scan.
const Edge = "0"

const (
	noOrigin    = "0"
	atTarget    = "m" // origins are upper case
	commitsMark = "."

	// A numeric cursor has, from its low bits on: the slot, AtTarget, the first shortOrigin digits of the origin, and the position.
	targetShift   = 14
	originShift   = 15
	shortOrigin   = 4
	positionShift = originShift + 5*shortOrigin
	stampShift    = 50 // see Stamp
	stamps        = 1 << (53 - stampShift)
	originDigits  = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
)

// Cursor is written as origin.commits-{tag}-position, without a count of 0. Clients route it like a key, by its hash tag.
type Cursor struct {
	// Origin names the process for which Position is valid, and is empty at the start of a slot.
	Origin string
	// AtTarget is set once the source of a migrating slot has been scanned.
	AtTarget bool
	Slot     slot.Slot
	Position uint64
	// GroupCommits is the number of changes of the key groups when the scan began. It is not part of the Number; see Stamp.
	GroupCommits uint64
}

// NewOrigin returns the name of a process.
func NewOrigin() string { return rand.Text()[:8] }

// IsFrom reports whether the position is valid for a process.
func (c Cursor) IsFrom(origin string) bool {
	return len(c.Origin) >= shortOrigin && strings.HasPrefix(origin, c.Origin)
}

func (c Cursor) String() string {
	origin := c.Origin
	if c.AtTarget {
		origin = atTarget + origin
	} else if origin == "" {
		origin = noOrigin
	}
	if c.GroupCommits != 0 {
		origin += commitsMark + strconv.FormatUint(c.GroupCommits, 10)
	}
	return origin + "-{" + slotTags()[c.Slot] + "}-" + strconv.FormatUint(c.Position, 10)
}

// Parse is the inverse of String.
func Parse(word []byte) (c Cursor, ok bool) {
	origin, rest, _ := strings.Cut(string(word), "-")
	tag, digits, ok := strings.Cut(rest, "-")
	if !ok {
		return Cursor{}, false
	}
	origin, commits, _ := strings.Cut(origin, commitsMark)
	c.GroupCommits, _ = strconv.ParseUint(commits, 10, 64) // any text may precede the tag, as in Valkey
	if origin != noOrigin {
		c.Origin, c.AtTarget = strings.CutPrefix(origin, atTarget)
	}
	position, err := strconv.ParseUint(digits, 10, 64)
	c.Slot, c.Position = slot.Of(word), position // the slot by which the call was routed
	return c, err == nil && c.Slot == slot.OfString(tag)
}

// FitsDouble reports whether the Number of a cursor at this position has at most 53 bits, with its Stamp. A slot has 2^15 such
// positions, evenly spaced.
func FitsDouble(position uint64) bool { return position < 1<<(stampShift-positionShift) }

// Stamp adds the low bits of a count of changes to a Number.
func Stamp(number, changes uint64) uint64 { return number%(1<<stampShift) | changes%stamps<<stampShift }

// Unstamp is the inverse of Stamp. It returns 0, which starts the scan again, if the count is another.
func Unstamp(number, changes uint64) uint64 {
	if number>>stampShift != changes%stamps {
		return 0
	}
	return number % (1 << stampShift)
}

// Number returns the numeric cursor. Bits beyond the 64th are the finest of the position, so losing them only repeats keys.
func (c Cursor) Number() uint64 {
	n := uint64(c.Slot)
	if c.AtTarget {
		n |= 1 << targetShift
	}
	if c.Position == 0 || len(c.Origin) < shortOrigin {
		return n
	}
	for i := range shortOrigin {
		n |= uint64(strings.IndexByte(originDigits, c.Origin[i])&31) << (originShift + 5*i)
	}
	return n | c.Position<<positionShift
}

// FromNumber is the inverse of Number, with a shorter origin.
func FromNumber(n uint64) Cursor {
	c := Cursor{Slot: slot.Slot(n % slot.Count), AtTarget: n>>targetShift&1 != 0, Position: n >> positionShift}
	for i := 0; i < shortOrigin && c.Position != 0; i++ {
		c.Origin += string(originDigits[n>>(originShift+5*i)&31])
	}
	return c
}

// slotTags returns the shortest alphanumeric hash tag of each slot.
var slotTags = sync.OnceValue(func() *[slot.Count]string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	tags := new([slot.Count]string)
	var buf [8]byte
	for n, missing := 1, slot.Count; missing > 0; n++ {
		i := len(buf)
		for rest := n; rest > 0; rest = (rest - 1) / len(digits) {
			i--
			buf[i] = digits[(rest-1)%len(digits)]
		}
		if s := slot.Of(buf[i:]); tags[s] == "" {
			tags[s] = string(buf[i:])
			missing--
		}
	}
	return tags
})
