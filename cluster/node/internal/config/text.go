package config

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

const bom = "\ufeff"

// ReadText reads a configuration or ACL file; see decodeText.
func ReadText(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return decodeText(b)
}

// decodeText converts UTF-16 to UTF-8 and removes byte order marks, including those left by concatenating
// files. Other bytes are kept, since passwords and key patterns need not be valid UTF-8.
func decodeText(b []byte) (string, error) {
	text := string(b)
	if order := utf16Order(b); order != nil {
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		text = string(utf16.Decode(units))
		if len(b)%2 != 0 || strings.ContainsAny(text, "\x00\ufffd") {
			return "", errors.New("the file is binary, UTF-32 or damaged UTF-16; save it as UTF-8")
		}
	}
	return strings.NewReplacer("\n"+bom, "\n", "\r"+bom, "\r").Replace(strings.TrimLeft(text, bom)), nil
}

// utf16Order returns the byte order of UTF-16 text, or nil. A valid file starts with a BOM or with ASCII.
func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case len(b) < 2:
	case b[0] == 0xff && b[1] == 0xfe, b[1] == 0:
		return binary.LittleEndian
	case b[0] == 0xfe && b[1] == 0xff, b[0] == 0:
		return binary.BigEndian
	}
	return nil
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
		if arg == "" || strings.ContainsAny(arg, ` "'`) || strings.ContainsFunc(arg, unicode.IsControl) {
			quoted[i] = quote(arg)
		}
	}
	return strings.Join(quoted, " ")
}
