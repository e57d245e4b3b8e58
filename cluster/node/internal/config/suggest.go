package config

import (
	"maps"
	"slices"

	"github.com/agnivade/levenshtein"
)

// lineKeywords are the first words of lines that are not in the table of directives.
var lineKeywords = []string{"include", "loadmodule", "rename-command", "sentinel", "user"}

// suggest returns a sentence that names the directive that a misspelled name is closest to, or "" if none is close.
func (c *Config) suggest(name string) string {
	const longestName = 64
	if len(name) > longestName || slices.Contains(lineKeywords, name) {
		return ""
	}
	best, least := "", 2+len(name)/6
	for _, known := range append(slices.Sorted(maps.Keys(c.byName)), lineKeywords...) {
		if edits := levenshtein.ComputeDistance(name, known); edits < least || edits == least && best == "" {
			best, least = known, edits
		}
	}
	if best == "" || 2*least > len(name) {
		return ""
	}
	return ". Did you mean '" + best + "'?"
}
