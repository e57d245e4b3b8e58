package keygroup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/sextantdb/sextant/store/slot"
)

// Add returns g with the group that words define: a name and prefixes, or the name of a preset.
func Add(g *slot.Groups, words []string) (*slot.Groups, error) {
	if len(words) > 1 {
		return g.With(words[0], words[1:]...)
	}
	var names []string
	for p := range slot.Presets {
		if slices.Equal(p[:1], words) {
			return g.With(p[0], uncovered(g, p)...)
		}
		names = append(names, p[0])
	}
	return nil, fmt.Errorf("a key group needs a name and prefixes, or one of the presets %s", strings.Join(names, ", "))
}

// uncovered returns the prefixes of a group whose keys g does not put in that group yet. The first word is the name.
func uncovered(g *slot.Groups, words []string) []string {
	return slices.DeleteFunc(slices.Clone(words[1:]), func(prefix string) bool {
		name, _, _ := strings.Cut(lineOf(g, []byte(prefix)), " ")
		return name == words[0]
	})
}

// Configured returns the line of a group as the arguments of cluster-key-group. It names a preset that release 0.4.0 could not read.
func Configured(line string) []string {
	words := strings.Fields(line)
	if preset, err := Add(nil, words[:1]); err == nil && !Printable(line) && preset.Lines()[0] == line {
		return words[:1]
	}
	return words
}

// Printable reports whether release 0.4.0 can read text as a list of groups.
func Printable(text string) bool { return !strings.ContainsFunc(text, unicode.IsControl) }

// Typed returns the line of a group as the arguments of KEYGROUP ADD in an interactive client.
func Typed(line string) string {
	words := strings.Fields(line)
	for i, word := range words {
		if !Printable(word) {
			words[i] = strconv.Quote(word)
		}
	}
	return strings.Join(words, " ")
}

// Prefix returns the start of key that a group would use: a preset's prefix, or else the key up to its first separator or digit.
func Prefix(key []byte) []byte {
	if _, n := presetOf(key); n > 0 {
		return key[:n]
	}
	key = key[:min(len(key), 64)]
	switch i := bytes.IndexAny(key, ":./|_0123456789 "); {
	case i < 0:
		return key
	case key[i] == ' ' || key[i] >= '0' && key[i] <= '9':
		return key[:i]
	default:
		return key[:i+1]
	}
}

func presetOf(key []byte) (preset []string, prefixLen int) {
	for p := range slot.Presets {
		for _, prefix := range p[1:] {
			if len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix {
				return p, len(prefix)
			}
		}
	}
	return nil, 0
}

// Join returns g with a group that has both keys, and that group's line. It fails if they belong to different groups already.
func Join(g *slot.Groups, a, b []byte) (_ *slot.Groups, line string, ok bool) {
	words := []string{nameFor(Prefix(a))}
	for _, key := range [][]byte{a, b} {
		if _, grouped := g.Match(key); grouped {
			continue
		}
		if p, _ := presetOf(key); p != nil {
			words = append(words, p[1:]...)
			words[0] = p[0]
		} else {
			words = append(words, string(Prefix(key)))
		}
	}
	if existing := lineOf(g, a) + lineOf(g, b); existing != "" {
		words[0], _, _ = strings.Cut(existing, " ")
	}
	joined, err := g.With(words[0], words[1:]...)
	if err != nil || joined.Of(a) != joined.Of(b) {
		return g, "", false
	}
	return joined, lineOf(joined, a), true
}

// lineOf returns the line of the group that has key, or "".
func lineOf(g *slot.Groups, key []byte) string {
	if s, grouped := g.Match(key); grouped {
		for _, line := range g.Lines() {
			if name, _, _ := strings.Cut(line, " "); slot.OfString(name) == s {
				return line
			}
		}
	}
	return ""
}

// Missing returns the lines of wanted that have keys which g does not put in the same group.
func Missing(g, wanted *slot.Groups) []string {
	return slices.DeleteFunc(wanted.Lines(), func(line string) bool {
		return len(uncovered(g, strings.Split(line, " "))) == 0
	})
}

// Advice returns a sentence for an error, which names the group that keeps two keys together, or "".
func Advice(g *slot.Groups, a, b []byte) string {
	if joined, line, ok := Join(g, a, b); ok && !joined.Equal(g) {
		return AdviceToAdd(line)
	}
	return ""
}

// AdviceToAdd returns the sentence of Advice for a group.
func AdviceToAdd(line string) string {
	return " To keep these keys together, run KEYGROUP ADD " + Typed(line) + " (or set cluster-key-group)."
}

// maxAdvisedKeys bounds the work of ForKeys.
const maxAdvisedKeys = 16

// ForKeys returns the line of a group that would keep the declared keys of a script together, or "". It prefers their common start up
// to a colon, because the first word of a key is often that of a whole application.
func ForKeys(g *slot.Groups, keys [][]byte) (line string) {
	keys = keys[:min(len(keys), maxAdvisedKeys)]
	start := keys[0][:bytes.IndexByte(keys[0], ':')+1]
	preset, _ := presetOf(keys[0])
	if preset == nil && !slices.ContainsFunc(keys, func(key []byte) bool { return !bytes.HasPrefix(key, start) || lineOf(g, key) != "" }) {
		if joined, err := g.With(nameFor(start), string(start)); err == nil {
			return lineOf(joined, keys[0])
		}
	}
	joined := g
	for _, key := range keys[1:] {
		var ok bool
		joined, line, ok = Join(joined, keys[0], key)
		if !ok {
			return ""
		}
	}
	if joined.Equal(g) {
		return ""
	}
	return line
}

// nameFor returns a name for the group of a prefix.
func nameFor(prefix []byte) string {
	return cmp.Or(strings.Trim(strings.NewReplacer("{", "", "}", "").Replace(string(prefix)), ":./|_"), "keys")
}
