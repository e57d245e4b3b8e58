package aof

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Every release has written these words, and so must read them.
func TestStoredManifestsKeepTheirQuoting(t *testing.T) {
	for name, word := range map[string]string{
		"plain.aof":      `plain.aof`,
		"two words":      `"two words"`,
		"it's":           `"it's"`,
		`a"b`:            `"a\"b"`,
		"\n\r\t\a\b\v\f": `"\n\r\t\a\b\x0b\x0c"`,
		"\x00\x7f\xffé":  `"\x00\x7f\xff\xc3\xa9"`,
	} {
		text := "file " + word + " seq 1 type b\n"
		m, err := ParseManifest([]byte(text))
		require.NoError(t, err, text)
		require.Equal(t, name, m.Base.Name)
		require.Equal(t, text, string(m.Bytes()))
	}
}

func TestManifestOfOtherWriters(t *testing.T) {
	for word, name := range map[string]string{`it's.aof`: "it's.aof", `a'b'c.aof`: "a'b'c.aof", `'it\'s a'`: "it's a", "é.aof": "é.aof"} {
		m, err := ParseManifest([]byte(" file\t" + word + " seq 1 type b\r\n"))
		require.NoError(t, err, word)
		require.Equal(t, name, m.Base.Name)
	}
}

func TestManifestWithZerosDoesNotLoseAFile(t *testing.T) {
	_, err := ParseManifest([]byte("file base seq 1 type b\x00\x00\x00\x00\x00 incr seq 1 type i\n"))
	require.ErrorIs(t, err, errManifest)
}
