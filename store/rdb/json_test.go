package rdb

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// jsonPayload returns a DUMP payload with the module id of "ReJSON-RL".
func jsonPayload(version byte, data, moreItems string) []byte {
	e := Encoder{buf: append([]byte("\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c"), version)}
	e.moduleString([]byte(data))
	return appendFooter(append(e.buf, moreItems+"\x00"...), 0)
}

func jsonTextOf(v *Value) string {
	p := value.JSONPrinter{Limit: math.MaxInt}
	p.Print((*value.Value)(v).JSONRoot())
	return string(p.Buf)
}

func TestJSONVersions(t *testing.T) {
	const text = `{"b":[1,2],"a":1.5}`
	for _, payload := range [][]byte{
		jsonPayload(2, text, "\x02\x00"), jsonPayload(2, text, "\x02\x01\x05\x01k\x05\x01i"), jsonPayload(3, text, ""),
		jsonPayload(4, "\xa2\x61b\xd8\x48\x42\x01\x02\x61a\xf9\x3e\x00", ""),
	} {
		v, err := ParsePayload(payload, ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, jsonPayload(3, text, ""), AppendPayload(nil, &v, WriterOptions{}))
	}
	_, err := ParsePayload(jsonPayload(5, text, ""), ReaderOptions{})
	require.ErrorContains(t, err, "version 5 of module type 'ReJSON-RL' is not supported")
	_, err = ParsePayload(jsonPayload(3, "{", ""), ReaderOptions{})
	require.ErrorIs(t, err, ErrPayloadData)
}

func TestLongJSONIsStreamed(t *testing.T) {
	text := `["` + strings.Repeat("x", 2*flushBytes) + `"` + strings.Repeat(",12345", flushBytes/2) + "]"
	v, err := ParsePayload(jsonPayload(3, text, ""), ReaderOptions{})
	require.NoError(t, err)
	var file bytes.Buffer
	w := NewWriter(&file, WriterOptions{Compress: true})
	w.Begin(Info{})
	w.Select(0, 1, 0)
	w.Entry(Attributes{}, []byte("k"), &v)
	require.NoError(t, w.End())

	r, rec := NewReader(&file, ReaderOptions{Databases: 1}), Record{Kind: KindAux}
	for rec.Kind != KindKey {
		require.NoError(t, r.Next(&rec))
	}
	require.True(t, text == jsonTextOf(&rec.Value))
}

func FuzzJSONPayload(f *testing.F) {
	f.Add(jsonPayload(2, `[1,"a"]`, "\x02\x00"))
	f.Add(jsonPayload(4, "\xa1\x61b\xd8\x48\x42\x01\x02", ""))
	f.Fuzz(func(t *testing.T, payload []byte) {
		v, err := ParsePayload(payload, ReaderOptions{SkipChecksum: true})
		if err != nil || v.Type != value.JSON {
			return
		}
		again, err := ParsePayload(AppendPayload(nil, &v, WriterOptions{}), ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, jsonTextOf(&v), jsonTextOf(&again))
	})
}

func TestLongDocumentIsParsedAsAStream(t *testing.T) {
	read := func(text string, missing int) error {
		input := string(appendLen(nil, uint64(len(text)+missing))) + text
		return readDocument(newStreamDecoder(strings.NewReader(input)), false, new(Value))
	}
	array := "[0" + strings.Repeat(`,{"a":"text"}`, scratchKeep/10) + "]"
	padding := strings.Repeat(" ", scratchKeep)
	for text, elements := range map[string]int{array: 1 + scratchKeep/10, "[1,2]" + padding: 2} {
		var v Value
		d := newStreamDecoder(strings.NewReader(string(appendLen(nil, uint64(len(text)))) + text))
		require.NoError(t, readDocument(d, false, &v))
		require.Equal(t, elements, (*value.Value)(&v).JSONRoot().Len())
		require.Zero(t, cap(d.scratch), "the text was copied whole")
	}
	for text, missing := range map[string]int{array: 1, array + "1": 0, array + `"`: 0, array[1:]: 0, array[:len(array)-1]: 0, padding + " ": 0} {
		var corrupt *CorruptError
		require.ErrorAs(t, read(text, missing), &corrupt)
	}
}
