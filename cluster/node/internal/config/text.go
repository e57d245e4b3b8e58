package config

import (
	"slices"
	"strings"
	"unicode"

	"github.com/sextantdb/sextant/cluster/textfile"
)

// ReadText reads a configuration or ACL file.
func ReadText(path string) (string, error) {
	text, err := textfile.Read(path)
	return withoutInnerMarks(text), err
}

// withoutInnerMarks removes the byte order marks that concatenating files leaves at the starts of lines.
func withoutInnerMarks(text string) string {
	const bom = "\ufeff"
	return strings.NewReplacer("\n"+bom, "\n", "\r"+bom, "\r").Replace(strings.TrimLeft(text, bom))
}

// hasUnquotedHash reports whether a line has the word # outside quotes.
func hasUnquotedHash(line string) bool {
	words, _ := split(strings.NewReplacer(`"#"`, `"x"`, `'#'`, `'x'`).Replace(line))
	return slices.Contains(words, "#")
}

// splitLines splits at LF, CRLF and CR. A CR inside a quoted value is part of the value.
func splitLines(text string) (lines []string) {
	comment := func(s string) bool { return strings.HasPrefix(strings.TrimSpace(s), "#") }
	unbalanced := func(s string) bool { _, ok := split(s); return !ok && !comment(s) }
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		parts := strings.Split(line, "\r")
		if slices.ContainsFunc(parts, unbalanced) && !unbalanced(line) && !comment(line) {
			parts = []string{line}
		}
		lines = append(lines, parts...)
	}
	return lines
}

// JoinArgs formats args so that the configuration parser reads them back unchanged.
func JoinArgs(args ...string) string {
	quoted := make([]string, len(args))
	for i, arg := range args {
		quoted[i] = arg
		if arg == "" || arg == "#" || strings.ContainsAny(arg, ` "'`) || strings.ContainsFunc(arg, unicode.IsControl) {
			quoted[i] = quote(arg)
		}
	}
	return strings.Join(quoted, " ")
}
