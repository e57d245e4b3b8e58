package suggest

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

// The limits of a text are those of RediSearch.
const (
	maxTextBytes = 512
	maxTextChars = 255
)

// Storable returns text up to its first zero byte, which ends it in a file. It reports whether the result can be the text of an entry.
func Storable(text []byte) ([]byte, bool) {
	if len(text) > maxTextBytes {
		return nil, false
	}
	text = untilZero(text)
	return text, len(text) > 0 && utf8.RuneCount(text) <= maxTextChars
}

func untilZero(text []byte) []byte {
	if end := bytes.IndexByte(text, 0); end >= 0 {
		return text[:end]
	}
	return text
}

// appendFolded appends the key of text, which has one character without case for each of text, and returns their number. A key is always
// valid UTF-8, because each invalid byte becomes U+FFFD.
func appendFolded(dst, text []byte) (key []byte, chars int) {
	for ; len(text) > 0; chars++ {
		c := text[0]
		if c >= utf8.RuneSelf {
			r, size := utf8.DecodeRune(text)
			dst, text = utf8.AppendRune(dst, fold(r)), text[size:]
			continue
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst, text = append(dst, c), text[1:]
	}
	return dst, chars
}

func fold(r rune) rune {
	r = unicode.ToLower(unicode.ToUpper(r))
	if r == 'ß' { // it folds to "ss", of which RediSearch keeps the first letter
		return 's'
	}
	return r
}
