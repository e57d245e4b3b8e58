package keygroup

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sextantdb/sextant/store/slot"
)

// This file derives all advice on key groups. Adding a group moves keys for good, so a proposal takes as few keys as possible.

const (
	// separators end a prefix. Of those in a key, only the first in this order counts, so "my_wiki:a" does not begin with the level "my_".
	separators = ":|/._"
	// maxKeyBytes is the part of a key that decides its group.
	maxKeyBytes = 128
	// maxPrefixes bounds a Usage. No group is proposed for more.
	maxPrefixes = 16
)

// The sentences of an advice.
const (
	// Irreversible must accompany each proposal.
	Irreversible = "A group moves all keys with its prefixes to one shard, and the move cannot be undone."
	// NoProposal says what a script needs if no group is proposed for it.
	NoProposal = "needs a hash tag, a key group of your choice, or one shard"
)

// Advice returns the sentences for a script's error. line is the result of Usage.Proposal.
func Advice(line string) string {
	if line == "" {
		return " No key group is proposed: the script " + NoProposal + "."
	}
	return " To keep these keys together, run KEYGROUP ADD " + Typed(line) + " (or set cluster-key-group). " + Irreversible
}

// Usage summarizes keys that need one slot, such as those of a script. It is immutable, and the zero value has no keys.
type Usage struct {
	ranges []keyRange
	// unprefixed is the latest key without a prefix to propose, if hasUnprefixed.
	unprefixed    string
	hasUnprefixed bool
}

// keyRange stands for the observed keys with one prefix. key is the latest of them that had no group, or else the first.
// member is the latest that had one, or "".
type keyRange struct{ prefix, key, member string }

// Sample is the form in which a Usage travels between nodes. Each range has a prefix, a key and a member.
type Sample struct {
	Ranges     [][3]string `json:"ranges"`
	Unprefixed *string     `json:"stray,omitempty"`
}

// Sample returns the observed keys of u.
func (u *Usage) Sample() (s Sample) {
	for _, r := range u.ranges {
		s.Ranges = append(s.Ranges, [3]string{r.prefix, r.key, r.member})
	}
	if u.hasUnprefixed {
		s.Unprefixed = new(u.unprefixed)
	}
	return s
}

// Usage is the inverse of Usage.Sample. It ignores the ranges that no Usage can have.
func (s Sample) Usage() *Usage {
	u := new(Usage)
	for _, r := range s.Ranges {
		if r[0] != "" && len(u.ranges) < maxPrefixes {
			u.ranges = append(u.ranges, keyRange{prefix: r[0], key: r[1], member: r[2]})
		}
	}
	if s.Unprefixed != nil {
		u.unprefixed, u.hasUnprefixed = *s.Unprefixed, true
	}
	return u
}

// prefixOf returns a preset's prefix, or else the longest start of key that has no digit and ends in its separator, or "".
func prefixOf(key string) string {
	if _, prefix := presetOf(key); prefix != "" {
		return prefix
	}
	plain := key
	if i := strings.IndexFunc(key, endsPrefix); i >= 0 {
		plain = key[:i]
	}
	prefix := plain[:strings.LastIndexByte(plain, separatorOf(key))+1]
	if strings.Trim(prefix, separators) == "" {
		return ""
	}
	return prefix
}

// endsPrefix also excludes the characters that an operator could not type without quoting, and the comma, which CheckSpelling refuses.
func endsPrefix(r rune) bool {
	return unicode.IsDigit(r) || !unicode.IsPrint(r) || r == utf8.RuneError || strings.ContainsRune(` "'\,`, r)
}

func separatorOf(key string) byte {
	for _, separator := range []byte(separators) {
		if strings.IndexByte(key, separator) >= 0 {
			return separator
		}
	}
	return separators[0]
}

func presetOf(key string) (preset []string, prefix string) {
	for p := range slot.Presets {
		if i := slices.IndexFunc(p[1:], func(prefix string) bool { return strings.HasPrefix(key, prefix) }); i >= 0 {
			return p, p[1+i]
		}
	}
	return nil, ""
}

// commonPrefix returns the levels that two prefixes share, or "".
func commonPrefix(a, b string) string {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	common := a[:strings.LastIndexByte(a[:n], a[len(a)-1])+1]
	if a[len(a)-1] != b[len(b)-1] || common != prefixOf(common) {
		return ""
	}
	return common
}

func (r keyRange) has(key []byte) bool {
	return len(key) >= len(r.prefix) && string(key[:len(r.prefix)]) == r.prefix
}

// Covers reports whether the prefixes of u cover keys. It does not allocate.
func (u *Usage) Covers(keys [][]byte) bool {
	return !slices.ContainsFunc(keys, func(key []byte) bool {
		return !slices.ContainsFunc(u.ranges, func(r keyRange) bool { return r.has(key) })
	})
}

// With returns u with the keys of one call. A prefix that this call does not use is shortened to cover a similar new key, because the
// part in which calls differ, such as a user's name, is variable.
func (u *Usage) With(g *slot.Groups, keys [][]byte) *Usage {
	next := &Usage{ranges: slices.Clone(u.ranges), unprefixed: u.unprefixed, hasUnprefixed: u.hasUnprefixed}
	var starts []string
	for _, key := range keys {
		start := string(key[:min(len(key), maxKeyBytes)])
		starts = append(starts, start)
		if next.find(start) == nil {
			next.add(start, keys)
		}
	}
	for _, key := range starts {
		switch r, grouped := next.find(key), isGrouped(g, key); {
		case r != nil && grouped:
			r.member = key
		case r != nil:
			r.key = key
		case !grouped || !next.hasUnprefixed:
			next.unprefixed = key
			next.hasUnprefixed = true
		}
	}
	return next
}

func (u *Usage) find(key string) *keyRange {
	if i := slices.IndexFunc(u.ranges, func(r keyRange) bool { return strings.HasPrefix(key, r.prefix) }); i >= 0 {
		return &u.ranges[i]
	}
	return nil
}

// add covers a key if it can.
func (u *Usage) add(key string, call [][]byte) {
	own := prefixOf(key)
	if own == "" {
		return
	}
	shared := ""
	for _, r := range u.ranges {
		if common := commonPrefix(own, r.prefix); len(common) > len(shared) && !slices.ContainsFunc(call, r.has) {
			shared = common
		}
	}
	prefix := cmp.Or(shared, own)
	u.ranges = slices.DeleteFunc(u.ranges, func(r keyRange) bool { return strings.HasPrefix(r.prefix, prefix) })
	if len(u.ranges) < maxPrefixes {
		u.ranges = append(u.ranges, keyRange{prefix: prefix, key: key})
	}
}

// Unprefixed returns an observed key that prevents a proposal.
func (u *Usage) Unprefixed(g *slot.Groups) (key string, exists bool) {
	return u.unprefixed, u.hasUnprefixed && !isGrouped(g, u.unprefixed)
}

func isGrouped(g *slot.Groups, key string) bool {
	_, grouped := g.Match([]byte(key))
	return grouped
}

// Grouped reports whether one group has the latest observed keys.
func (u *Usage) Grouped(g *slot.Groups) bool {
	first := u.unprefixed
	if !u.hasUnprefixed && len(u.ranges) > 0 {
		first = u.ranges[0].key
	}
	at, grouped := g.Match([]byte(first))
	outside := func(key string) bool {
		other, found := g.Match([]byte(key))
		return !found || other != at
	}
	return grouped && !slices.ContainsFunc(u.ranges, func(r keyRange) bool { return outside(r.key) || r.member != "" && outside(r.member) })
}

func (r keyRange) overlaps(other keyRange) bool {
	if strings.HasPrefix(r.prefix, other.prefix) || strings.HasPrefix(other.prefix, r.prefix) {
		return true
	}
	a, _ := presetOf(r.prefix)
	b, _ := presetOf(other.prefix)
	return a != nil && b != nil && a[0] == b[0]
}

// Proposal returns the line of the group that would give the keys of u one slot, or "" if none is safe. The group also has the keys
// of those others that share keys with it, so all of them get the same line. No key leaves a group of g.
func (u *Usage) Proposal(g *slot.Groups, others []*Usage) (line string) {
	if _, unprefixed := u.Unprefixed(g); unprefixed || u.Grouped(g) {
		return ""
	}
	ranges := u.merge(g, others)
	name, unique := groupFor(g, ranges)
	if !unique {
		return ""
	}
	var prefixes []string
	for _, r := range ranges {
		preset, _ := presetOf(r.prefix)
		switch {
		case isGrouped(g, r.key):
		case preset != nil:
			prefixes = append(prefixes, slices.DeleteFunc(slices.Clone(preset[1:]), func(p string) bool { return isGrouped(g, p) })...)
		default:
			prefixes = append(prefixes, r.prefix)
		}
	}
	wanted, err := g.With(name, withoutExtensions(prefixes)...)
	if err != nil || len(prefixes) == 0 {
		return ""
	}
	return lineOf(wanted, []byte(slices.Min(prefixes)))
}

// merge returns the ranges of u and of all others that shared keys connect to it, in the order of their prefixes.
func (u *Usage) merge(g *slot.Groups, others []*Usage) (ranges []keyRange) {
	left := slices.DeleteFunc(slices.Clone(others), func(other *Usage) bool {
		_, unprefixed := other.Unprefixed(g)
		return unprefixed || other == u || other.Grouped(g)
	})
	join := func(member *Usage) {
		ranges = append(ranges, member.ranges...)
		if member.hasUnprefixed { // a group has it, so it needs no prefix
			ranges = append(ranges, keyRange{prefix: member.unprefixed, key: member.unprefixed})
		}
	}
	join(u)
	for i := 0; i < len(ranges); i++ {
		left = slices.DeleteFunc(left, func(other *Usage) bool {
			shares := slices.ContainsFunc(other.ranges, ranges[i].overlaps)
			if shares {
				join(other)
			}
			return shares
		})
	}
	slices.SortFunc(ranges, func(a, b keyRange) int { return strings.Compare(a.prefix, b.prefix) })
	return ranges
}

// groupFor returns the name of the group for ranges. It reports false if their keys are in several groups already.
func groupFor(g *slot.Groups, ranges []keyRange) (name string, unique bool) {
	var holding, refining []string
	var preset string
	lines := g.Lines()
	for _, r := range ranges {
		for _, key := range []string{r.key, r.member} {
			if line := lineOf(g, []byte(key)); line != "" {
				holding = append(holding, nameIn(line))
			}
		}
		if p, _ := presetOf(r.prefix); p != nil {
			preset = cmp.Or(preset, p[0])
		}
		for _, line := range lines {
			if strings.Contains(line, " "+r.prefix) {
				refining = append(refining, nameIn(line))
			}
		}
	}
	holding, refining = slices.Compact(holding), slices.Compact(refining)
	switch {
	case len(holding) > 0:
		return holding[0], len(holding) == 1
	case preset != "":
		return preset, true
	case len(refining) == 1: // an earlier proposal had a longer prefix
		return refining[0], true
	case len(ranges) == 0:
		return "", false
	}
	return strings.Trim(strings.NewReplacer("{", "", "}", "").Replace(ranges[0].prefix), separators), true
}

func nameIn(line string) string {
	name, _, _ := strings.Cut(line, " ")
	return name
}

// withoutExtensions drops the prefixes that begin with another.
func withoutExtensions(prefixes []string) (short []string) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if len(short) == 0 || !strings.HasPrefix(prefix, short[len(short)-1]) {
			short = append(short, prefix)
		}
	}
	return short
}
