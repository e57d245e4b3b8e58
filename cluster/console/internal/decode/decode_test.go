package decode

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
)

const (
	messagePackValue = "\x83\xa1a\x92\x01\xc4\x01\xff\x07\xcb\x7f\xf0\x00\x00\x00\x00\x00\x00\xa1e\xd4\x05\x09"
	cborValue        = "\xa2\x61b\x82\x01\xf5\x61a\x41\xff"
)

func compress(t testing.TB, format, text string) []byte {
	var out bytes.Buffer
	var w io.WriteCloser
	switch format {
	case "gzip":
		w = gzip.NewWriter(&out)
	case "zstd":
		z, err := zstd.NewWriter(&out)
		require.NoError(t, err)
		w = z
	case "LZ4":
		w = lz4.NewWriter(&out)
	default:
		w = snappy.NewBufferedWriter(&out)
	}
	_, err := io.WriteString(w, text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestCompressedValues(t *testing.T) {
	for _, c := range compressions {
		got, err := Value(compress(t, c.name, "some text"))
		require.NoError(t, err)
		require.Equal(t, Result{Formats: []string{c.name}, Data: []byte("some text")}, got)

		got, err = Value(compress(t, c.name, strings.Repeat("x", 3*MaxBytes)))
		require.NoError(t, err, c.name)
		require.True(t, got.Truncated && len(got.Data) == MaxBytes, c.name)

		got, err = Value(compress(t, c.name, string(compress(t, "gzip", cborValue))))
		require.NoError(t, err)
		require.Equal(t, []string{c.name, "gzip", "CBOR"}, got.Formats)

		_, err = Value([]byte(c.magic + "not what it seems"))
		require.ErrorContains(t, err, c.name)
	}
}

func TestValuesWithoutAMagicNumber(t *testing.T) {
	for value, want := range map[string]string{
		messagePackValue: `MessagePack {"7":"+Inf","a":[1,"h'ff'"],"e":"ext 5 h'09'"}`,
		cborValue:        `CBOR {"b": [1, true], "a": h'ff'}`,
		string(snappy.Encode(nil, []byte("block"))): "Snappy block",
	} {
		got, err := Value([]byte(value))
		require.NoError(t, err)
		require.Equal(t, want, strings.Join(got.Formats, ",")+" "+string(got.Data))
	}
	for _, value := range []string{
		"", "text", "\x89PNG\r\n\x1a\n\x00\xff", messagePackValue + "x", "\xdd\xff\xff\xff\xff", "\x91\xc6\xff\xff\xff\xff", "\x81\x90\x01\xff",
		strings.Repeat("\x91", 1<<19) + "\x01", "\x9b\xff\xff\xff\xff\xff\xff\xff\xff",
	} {
		got, err := Value([]byte(value))
		require.NoError(t, err)
		require.Empty(t, got.Formats, "%.20q", value)
	}
}

func FuzzValue(f *testing.F) {
	for _, c := range compressions {
		f.Add(compress(f, c.name, messagePackValue))
	}
	f.Add([]byte(messagePackValue))
	f.Add([]byte(cborValue))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, _ := Value(data)
		require.LessOrEqual(t, len(got.Data), max(len(data), MaxBytes))
	})
}
