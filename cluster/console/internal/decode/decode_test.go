package decode

import (
	"bytes"
	"compress/gzip"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
)

const (
	zlibValue        = "\x78\x9c\xcb\x48\xcd\xc9\xc9\x07\x00\x06\x2c\x02\x15"
	railsHeader      = "\x00\x11\x82\x00\x00\x00\x00\x00\x00\xf0\xbf"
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
		messagePackValue:                                           `MessagePack {"a":[1,h'ff'],7:+Inf,"e":ext5(h'09')}`,
		"\x84\xa11\xc0\x01\xc2\x90\xc3\x01\xff":                    `MessagePack {"1":null,1:false,[]:true,1:-1}`,
		"\xdc\x00\x03\xd1\xff\x00\xcd\xff\x00\xca\x3f\x80\x00\x00": `MessagePack [-256,65280,1.0]`,
		"\xde\x00\x01\xd9\x03\"\n\x01\xd6\xff\x00\x00\x00\x3c":     `MessagePack {"\"\n\u0001":time("1970-01-01T00:01:00Z")}`,
		zlibValue: "zlib hello",
		railsHeader + "\xff\xff\xff\xff" + zlibValue:   "zlib (Rails) hello",
		railsHeader + "\x02\x00\x00\x00v1" + zlibValue: "zlib (Rails) hello",
		"\x00\x05\x00\x00\x00\x50hello":                "LZ4 (phpredis) hello",
		"\x00\x00\x00\x05\x50hello":                    "LZ4 (Redisson) hello",
		cborValue:                                      `CBOR {"b": [1, true], "a": h'ff'}`,
		string(snappy.Encode(nil, []byte("block"))):    "Snappy block",
	} {
		got, err := Value([]byte(value))
		require.NoError(t, err)
		require.Equal(t, want, strings.Join(got.Formats, ",")+" "+string(got.Data))
	}
	for _, value := range []string{
		"", "text", "\x89PNG\r\n\x1a\n\x00\xff", messagePackValue + "x", "\xdd\xff\xff\xff\xff", "\x91\xc6\xff\xff\xff\xff", "\x81\x90\x01\xff",
		"x^2 + 1", "\x00\x00\x00\x06\x50hello", railsHeader + "\xff\xff\xff\x7f",
		strings.Repeat("\x91", 1<<19) + "\x01", "\x9b\xff\xff\xff\xff\xff\xff\xff\xff",
	} {
		got, err := Value([]byte(value))
		require.NoError(t, err)
		require.Empty(t, got.Formats, "%.20q", value)
	}
}

func TestAnAmbiguousValueHasBothReadings(t *testing.T) {
	got, err := Value([]byte("\x81\x18\x2a"))
	require.NoError(t, err)
	require.Equal(t, Result{Formats: []string{"MessagePack"}, Data: []byte("{24:42}"), AsCBOR: "[42]"}, got)
}

func TestMessagePackTakesBoundedMemory(t *testing.T) {
	data := []byte("\xdd\x00\x02\x00\x00" + strings.Repeat("\x82\xa1x\x01\xa1y\xc2", 1<<17))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got, err := Value(data)
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.True(t, got.Truncated)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(10*MaxBytes))
}

func FuzzValue(f *testing.F) {
	for _, c := range compressions {
		f.Add(compress(f, c.name, messagePackValue))
	}
	f.Add([]byte(messagePackValue))
	f.Add([]byte(cborValue))
	f.Add([]byte(railsHeader + "\x00\x00\x00\x00" + zlibValue))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, _ := Value(data)
		require.LessOrEqual(t, len(got.Data), max(len(data), MaxBytes))
	})
}
