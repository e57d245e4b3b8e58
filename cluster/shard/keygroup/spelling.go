package keygroup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/slot"
)

// CheckSpelling refuses a group whose prefixes probably do not mean what the operator wants, because a group cannot be undone. It
// applies only to what an operator types. The first word is the name.
func CheckSpelling(words []string) error {
	for _, prefix := range words[1:] {
		switch {
		case strings.Contains(prefix, ","):
			separate := strings.Join(strings.FieldsFunc(prefix, func(r rune) bool { return r == ',' }), " ")
			return fmt.Errorf("prefixes are separated by spaces, not commas: write %q instead of %q", separate, prefix)
		case strings.HasSuffix(prefix, "*"):
			return fmt.Errorf("a prefix is not a pattern: write %q instead of %q", strings.TrimRight(prefix, "*"), prefix)
		}
		for preset := range slot.Presets {
			if prefix == preset[0] && !slices.Contains(preset[1:], prefix) {
				return fmt.Errorf("%q is the name of a preset: add it alone as a group of its own, or write its prefixes, %s", prefix, Typed(strings.Join(preset[1:], " ")))
			}
		}
	}
	return nil
}

// AddArguments returns the arguments of the KEYGROUP ADD that restores a stored group. A line in one argument is exempt from CheckSpelling.
func AddArguments(line string) []string {
	words := strings.Split(line, " ")
	if CheckSpelling(words) != nil {
		return []string{line}
	}
	return words
}

// AddTyped is Add for the arguments of KEYGROUP ADD.
func AddTyped(g *slot.Groups, args []string) (*slot.Groups, error) {
	if len(args) == 1 && strings.Contains(args[0], " ") {
		return g.WithLines(args)
	}
	if err := CheckSpelling(args); err != nil {
		return nil, err
	}
	return Add(g, args)
}
