package series

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strings"
)

// The limits of Settings.ChunkBytes, which is a multiple of eight.
const (
	MinChunkBytes = 48
	MaxChunkBytes = 1 << 20
)

// Settings are the options of a series, apart from its labels.
type Settings struct {
	// Retention is the age, counted from the newest sample, above which samples are hidden and later freed. 0 keeps all.
	Retention  int64
	ChunkBytes int64
	// A sample within both distances of the newest one is ignored, if the policy is KeepLast.
	IgnoreTime  int64
	IgnoreValue float64
	Policy      Policy
	// Uncompressed selects the layout of chunks in files, and makes a sample count as 16 bytes of its chunk.
	Uncompressed bool
}

// DefaultSettings returns the settings of a server that configures none.
func DefaultSettings() Settings { return Settings{ChunkBytes: 4096, Policy: Block} }

// ValidChunkBytes reports whether n may be Settings.ChunkBytes.
func ValidChunkBytes(n int64) bool { return n >= MinChunkBytes && n <= MaxChunkBytes && n%8 == 0 }

// Encoding returns the name of the chunks' layout.
func (s *Settings) Encoding() string {
	if s.Uncompressed {
		return "uncompressed"
	}
	return "compressed"
}

// Policy decides what becomes of two samples with the same time. The numbers are those of RDB files.
type Policy uint8

// The policies. Only a series from an old file has NoPolicy, and uses the server's default.
const (
	NoPolicy Policy = iota
	Block
	KeepLast
	KeepFirst
	KeepMin
	KeepMax
	AddUp
)

// PolicyNames has the name of each Policy.
var PolicyNames = []string{"", "block", "last", "first", "min", "max", "sum"}

func (p Policy) String() string { return PolicyNames[p] }

// ParsePolicy returns NoPolicy for an unknown name.
func ParsePolicy(name []byte) Policy { return Policy(indexFold(PolicyNames, name)) }

// indexFold returns the position of a name in any letter case, or 0.
func indexFold(names []string, name []byte) int {
	return max(slices.IndexFunc(names, func(known string) bool { return len(known) == len(name) && strings.EqualFold(known, string(name)) }), 0)
}

// resolve returns the value that stays. It reports false if the policy refuses the new one.
func (p Policy) resolve(stored, added float64) (float64, bool) {
	oneIsNaN := math.IsNaN(stored) != math.IsNaN(added)
	switch {
	case p == Block, oneIsNaN && p != KeepLast && p != KeepFirst:
		return 0, false
	case math.IsNaN(added):
		return stored, true
	case p == KeepLast, math.IsNaN(stored):
		return added, true
	case p == KeepMin:
		return min(stored, added), true
	case p == KeepMax:
		return max(stored, added), true
	case p == AddUp:
		return stored + added, true
	}
	return stored, true
}

// Labels are pairs of a name and a value, each after its length.
type Labels string

// AppendLabel appends a pair to the text of Labels.
func AppendLabel[Text ~string | ~[]byte](dst []byte, name, value Text) []byte {
	dst = append(binary.AppendUvarint(dst, uint64(len(name))), name...)
	return append(binary.AppendUvarint(dst, uint64(len(value))), value...)
}

// cutText splits off the first name or value. Damaged text yields a short result.
func cutText(s string) (text, rest string) {
	n, size := binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen64)]))
	if size <= 0 {
		return "", ""
	}
	s = s[size:]
	n = min(n, uint64(len(s)))
	return s[:n], s[n:]
}

// All yields the names and values in the order in which they were given.
func (l Labels) All() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for rest := string(l); rest != ""; {
			var name, value string
			name, rest = cutText(rest)
			value, rest = cutText(rest)
			if !yield(name, value) {
				return
			}
		}
	}
}

// Len returns the number of pairs.
func (l Labels) Len() (n int) {
	for range l.All() {
		n++
	}
	return n
}

// Get returns the first value of a name.
func (l Labels) Get(wanted string) (string, bool) {
	for name, value := range l.All() {
		if name == wanted {
			return value, true
		}
	}
	return "", false
}
