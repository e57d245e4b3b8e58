package codec

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"
	"github.com/stretchr/testify/require"
)

func TestEncodings(t *testing.T) {
	classic, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	hybrid, err := age.GenerateHybridIdentity()
	require.NoError(t, err)
	operator, text := &Codec{identities: []age.Identity{classic, hybrid}}, strings.Repeat("plain text ", 1000)
	for suffix, keys := range map[string][]string{".zst": nil, ".age": {classic.Recipient().String()}, ".zst.age": {hybrid.Recipient().String()}} {
		writer, err := ForWriting(suffix != ".age", keys)
		require.NoError(t, err)
		require.Equal(t, suffix, writer.Suffix())
		var stored bytes.Buffer
		require.NoError(t, writer.Encode(&stored, strings.NewReader(text)))
		require.NotContains(t, stored.String(), text[:100])
		for _, reader := range []*Codec{writer, operator} {
			for cut := range 2 {
				r, err := reader.Decode("file"+suffix, bytes.NewReader(stored.Bytes()[:stored.Len()-cut]))
				require.NoError(t, err)
				decoded, err := io.ReadAll(r)
				require.Equal(t, cut == 0, err == nil && string(decoded) == text)
			}
		}
		require.ErrorIs(t, writer.Encode(io.Discard, iotest.ErrReader(io.ErrUnexpectedEOF)), io.ErrUnexpectedEOF)
	}
	for _, key := range []string{"", classic.String()} {
		_, err = ForWriting(false, []string{key})
		require.ErrorContains(t, err, "public key")
	}
}
