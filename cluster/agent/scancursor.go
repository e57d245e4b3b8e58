package agent

import (
	"bytes"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/store/slot"
)

// scanCursor is a CLUSTERSCAN cursor, written as origin-{tag}-position. Clients route it like a key, by its hash tag.
type scanCursor struct {
	origin   string // the process for which position is valid; "0" at the start of a slot
	slot     slot.Slot
	position uint64
}

const (
	// scanEdge is the first and the last cursor of a scan.
	scanEdge = "0"
	// atTarget begins the origin once the source of a migrating slot has been scanned.
	atTarget = "m"
)

func startOf(s slot.Slot) string { return scanCursor{origin: "0", slot: s}.String() }

func (c scanCursor) String() string {
	return c.origin + "-{" + slotTags()[c.slot] + "}-" + strconv.FormatUint(c.position, 10)
}

func parseScanCursor(word []byte) (scanCursor, bool) {
	parts := strings.SplitN(string(word), "-", 3)
	if len(parts) != 3 {
		return scanCursor{}, false
	}
	position, err := strconv.ParseUint(parts[2], 10, 64)
	at := slot.Of(word) // the slot by which the call was routed
	return scanCursor{parts[0], at, position}, err == nil && at == slot.OfString(parts[1])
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

// patternSlot returns the slot of all keys that match a glob pattern, or anySlot.
func patternSlot(pattern []byte) int {
	literal := pattern
	if i := bytes.IndexAny(pattern, `*?[\`); i >= 0 {
		if literal = pattern[:i]; len(slot.Tag(literal)) == len(literal) {
			return anySlot
		}
	}
	return int(slot.Of(literal))
}
