package slot

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	maxPrefixes  = 256 // of all groups together
	maxWordBytes = 128 // of a name or a prefix

	// kombuSeparator precedes the priority in the names of Celery's queues. It is the only unprintable text that a prefix may have.
	kombuSeparator = "\x06\x16"
)

// Groups puts all keys with certain prefixes in one slot: a key of the group NAME hashes as {NAME}, even if it has a hash tag. The
// longest matching prefix decides. A Groups is immutable. The nil value has no groups, and hashes as Redis does.
type Groups struct {
	names   map[string]string // by prefix
	byFirst [256][]prefixRule // by first byte, longest first
	digest  uint64
}

type prefixRule struct {
	prefix string
	slot   Slot
}

func newGroups(names map[string]string) *Groups {
	if len(names) == 0 {
		return nil
	}
	g := &Groups{names: names}
	for _, prefix := range slices.Backward(slices.Sorted(maps.Keys(names))) {
		g.byFirst[prefix[0]] = append(g.byFirst[prefix[0]], prefixRule{prefix, OfString(names[prefix])})
	}
	sum := sha256.Sum256([]byte(strings.Join(g.Lines(), "\n")))
	g.digest = binary.BigEndian.Uint64(sum[:])
	return g
}

// Digest identifies the groups between nodes. It is 0 if there are none.
func (g *Groups) Digest() uint64 {
	if g == nil {
		return 0
	}
	return g.digest
}

func (g *Groups) byPrefix() map[string]string {
	if g == nil {
		return nil
	}
	return g.names
}

// Of returns the slot of key.
func (g *Groups) Of(key []byte) Slot {
	if g != nil {
		if s, ok := g.Match(key); ok {
			return s
		}
	}
	return crc16(Tag(key)) & (Count - 1)
}

// OfString is Of for a string.
func (g *Groups) OfString(key string) Slot { return g.Of([]byte(key)) }

// Match returns the slot of key if it belongs to a group.
func (g *Groups) Match(key []byte) (Slot, bool) {
	if g != nil && len(key) > 0 {
		for _, r := range g.byFirst[key[0]] {
			if len(key) >= len(r.prefix) && string(key[:len(r.prefix)]) == r.prefix {
				return r.slot, true
			}
		}
	}
	return 0, false
}

// OfPattern returns the slot of all keys that match a glob pattern, or false if they can have different slots.
func (g *Groups) OfPattern(pattern []byte) (Slot, bool) {
	wildcard := strings.IndexAny(string(pattern), `*?[\`)
	if wildcard < 0 {
		return g.Of(pattern), true
	}
	start := pattern[:wildcard]
	for prefix := range g.byPrefix() {
		if strings.HasPrefix(prefix, string(start)) && g.OfString(prefix) != g.Of(start) {
			return 0, false
		}
	}
	_, grouped := g.Match(start)
	return g.Of(start), grouped || len(Tag(start)) < len(start)
}

// With returns g with prefixes added to the group name.
func (g *Groups) With(name string, prefixes ...string) (*Groups, error) {
	if !validWord(name) || strings.ContainsAny(name, "{}") {
		return nil, fmt.Errorf("the name of a key group must have 1 to %d bytes of printable text, without spaces or braces", maxWordBytes)
	}
	names := map[string]string{}
	maps.Copy(names, g.byPrefix())
	for _, prefix := range prefixes {
		if !validWord(strings.ReplaceAll(prefix, kombuSeparator, "..")) {
			return nil, fmt.Errorf("a prefix must have 1 to %d bytes of printable text, without spaces", maxWordBytes)
		}
		if other, taken := names[prefix]; taken && other != name {
			return nil, fmt.Errorf("the prefix %s already belongs to the key group %s", prefix, other)
		}
		names[prefix] = name
		if len(names) > maxPrefixes {
			return nil, fmt.Errorf("key groups can have at most %d prefixes in total", maxPrefixes)
		}
	}
	return newGroups(names), nil
}

func validWord(word string) bool {
	return word != "" && len(word) <= maxWordBytes && utf8.ValidString(word) &&
		!strings.ContainsFunc(word, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
}

// Without returns g without the group name.
func (g *Groups) Without(name string) *Groups {
	names := maps.Clone(g.byPrefix())
	maps.DeleteFunc(names, func(_, group string) bool { return group == name })
	return newGroups(names)
}

// Equal reports whether both have the same groups.
func (g *Groups) Equal(other *Groups) bool {
	return g == other || maps.Equal(g.byPrefix(), other.byPrefix())
}

// Lines returns "NAME PREFIX..." for each group, sorted.
func (g *Groups) Lines() []string {
	lines := map[string]string{}
	for _, prefix := range slices.Sorted(maps.Keys(g.byPrefix())) {
		name := g.names[prefix]
		if lines[name] == "" {
			lines[name] = name
		}
		lines[name] += " " + prefix
	}
	return slices.Sorted(maps.Values(lines))
}

// WithLines returns g with the groups from a result of Lines added.
func (g *Groups) WithLines(lines []string) (_ *Groups, err error) {
	for _, line := range lines {
		name, prefixes, _ := strings.Cut(line, " ")
		if g, err = g.With(name, strings.Split(prefixes, " ")...); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// MarshalText joins Lines with newlines.
func (g *Groups) MarshalText() ([]byte, error) { return []byte(strings.Join(g.Lines(), "\n")), nil }

// UnmarshalText is the inverse of MarshalText, for at least one group.
func (g *Groups) UnmarshalText(text []byte) error {
	parsed, err := (*Groups)(nil).WithLines(strings.Split(string(text), "\n"))
	if err == nil {
		*g = *parsed
	}
	return err
}
