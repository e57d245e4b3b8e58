package keygroup

import (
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

// Configured returns the line of a group as the arguments of cluster-key-group. A preset with control characters goes by its name.
func Configured(line string) []string {
	words := strings.Fields(line)
	if preset, err := Add(nil, words[:1]); err == nil && !Printable(line) && preset.Lines()[0] == line {
		return words[:1]
	}
	return words
}

// Printable reports whether text has no control characters.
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
