package dictionary

import (
	"hash/crc32"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// The learner observes every value until it has taken none of quietAfter in a row. Then it observes only sampled ones.
	quietAfter = 2048

	// About usualAnchors grams stand for the literals of a value. Their hashes select them, so similar values have the same anchors.
	usualAnchors = 16

	minHistoryEntries = 1 << 16
)

// history counts the values that had an anchor in a literal. A collision replaces an entry. Its length is a power of two that grows
// with the dictionary, because more values lie between two of one kind when there are more kinds.
type history []struct {
	tag   uint16 // of the anchor
	key   uint8  // a hash of the latest value's key, because rewriting one key must not count
	count uint8
}

func (h history) bytes() int64 { return 4 * int64(len(h)) }

// learner appends a value to the current dictionary once the lack of its content has cost enough in other values. That depends on
// the number of those values and not on their order, so a load, which mixes all kinds, learns what the original node has learned.
type learner struct {
	// Written under mu.
	current atomic.Pointer[dictionary] // for new values
	quiet   atomic.Bool
	_       [64]byte

	mu      sync.Mutex
	history history // nil until the first value
	refused int     // values since the last one that was taken
}

// restart makes the learner begin a new dictionary.
func (l *learner) restart(c *Codec) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused = 0
	l.quiet.Store(false)
	c.bytes.Add(-l.history.bytes())
	l.history = nil
	if old := l.current.Swap(c.plain); old != c.plain {
		c.release(old)
	}
}

// observe learns from the literals of a value, and reports whether it has taken the value. It never waits for another caller.
func (l *learner) observe(c *Codec, key, text []byte, literals []span) (taken bool) {
	if len(literals) == 0 || !l.mu.TryLock() {
		return false
	}
	defer l.mu.Unlock()
	if !c.Enabled() {
		return false
	}
	if l.history == nil {
		l.history = make(history, minHistoryEntries)
		c.bytes.Add(l.history.bytes())
	}
	anchors, spacing := findAnchors(make([]uint64, 0, 4*usualAnchors), text, literals)
	taken = l.takeLocked(c, text, spacing*l.history.count(anchors, uint8(crc32.ChecksumIEEE(key))))
	l.refused++
	if taken {
		l.refused = 0
		for _, anchor := range anchors {
			l.history[anchor&uint64(len(l.history)-1)].count = 0
		}
	}
	if quiet := l.refused > quietAfter; quiet != l.quiet.Load() {
		l.quiet.Store(quiet)
	}
	return taken
}

// findAnchors appends hashes of anchors to dst, up to its capacity. Each stands for spacing bytes.
func findAnchors(dst []uint64, text []byte, literals []span) (anchors []uint64, spacing int) {
	grams := 0
	for _, s := range literals {
		grams += s.to - s.from - gramBytes + 1
	}
	spacing = 1 + grams/usualAnchors
	limit := math.MaxUint64 / uint64(spacing)
	for _, s := range literals {
		for i := s.from; i <= s.to-gramBytes; i++ {
			if h := hash(load64(text, i)); h <= limit && len(dst) < cap(dst) {
				dst = append(dst, hash(h>>24)>>24)
			}
		}
	}
	return dst, spacing
}

// count records the anchors of a value, and returns how often other values had them.
func (h history) count(anchors []uint64, key uint8) (total int) {
	for _, anchor := range anchors {
		if e, tag := &h[anchor&uint64(len(h)-1)], uint16(anchor>>24); e.tag != tag {
			e.tag, e.key, e.count = tag, key, 1
		} else if e.key != key {
			total += int(e.count)
			e.key, e.count = key, min(e.count, math.MaxUint8-1)+1
		}
	}
	return total
}

// price returns the bytes that other values must have lost for each byte that is added to a dictionary of the given length. It rises
// without limit, so that rare content leaves room for frequent content.
func price(length int) float64 {
	const least = 0.15 // more than chance gives to random values
	full := float64(length) / maxContentBytes
	return max(least, 2*math.Sqrt(full)/(1-full))
}

// takeLocked appends text to the current dictionary if the lost bytes justify that. REQUIRES: l.mu.
func (l *learner) takeLocked(c *Codec, text []byte, lost int) bool {
	d := l.current.Load()
	old := d.content.Load()
	length := len(old.text) + len(text)
	if length >= maxContentBytes || float64(lost) < price(length)*float64(len(text)) || old.bytes() > c.credit()+d.saved.Load()/2 {
		return false
	}
	if d == c.plain {
		d = c.register()
		if d == nil {
			return false
		}
	}
	next := old.with(text)
	d.content.Store(next)
	c.bytes.Add(next.bytes() - old.bytes())
	l.current.Store(d)
	if l.history.bytes() < int64(length) {
		c.bytes.Add(l.history.bytes())
		l.history = slices.Repeat(l.history, 2)
	}
	return true
}
