package textfile

import (
	"bytes"
	"errors"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errEncoding = errors.New("the file is UTF-16 without a byte order mark, damaged UTF-16 or UTF-32; save it as UTF-8")

// Read is Decode for the contents of a file.
func Read(path string) (string, error) {
	contents, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return Decode(contents)
}

// Decode removes a byte order mark, and converts UTF-16 that has one to UTF-8. It keeps all other bytes, because passwords and key
// patterns need not be valid UTF-8.
func Decode(contents []byte) (string, error) {
	const replacement = "\ufffd"
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(contents))
	isWide := 3*strings.Count(text, "\x00") > len(text) // a random password has far fewer
	isDamaged := strings.Contains(text, replacement) && !bytes.Contains(contents, []byte(replacement))
	if err != nil || isWide || isDamaged {
		return "", errEncoding
	}
	return text, nil
}
