package textfile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecode(t *testing.T) {
	for contents, want := range map[string]string{
		"": "", "p": "p", "pé\n": "pé\n", "\ufeffpé": "pé", "\xff\xfep\x00\xe9\x00": "pé", "\xfe\xff\x00p\x00\xe9": "pé",
		"p\xe9": "p\xe9", "\ufeffp\xe9": "p\xe9", "\x00\x9c\x01\xf3\x7f": "\x00\x9c\x01\xf3\x7f", "p\ufffd": "p\ufffd",
	} {
		got, err := Decode([]byte(contents))
		require.NoError(t, err, "%q", contents)
		require.Equal(t, want, got)
	}
	for _, contents := range []string{"p\x00w\x00", "\x00p\x00w", "\xff\xfep\x00w", "\xff\xfe\x00\xd8p\x00", "\xff\xfe\x00\x00p\x00\x00\x00"} {
		_, err := Decode([]byte(contents))
		require.ErrorIs(t, err, errEncoding, "%q", contents)
	}
}
