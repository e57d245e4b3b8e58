package rdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func treePayload(nodes string) []byte {
	return appendFooter([]byte("\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x00"+nodes+"\x00"), 0)
}

const sampleTree = "\x02\x20\x02\x01" + "\x02\x40\x80\x05\x02a\"" + "\x02\x40\x40\x02\x06" + // an object, its member and an array
	"\x02\x01" + "\x02\x02\x05\x03é\n" + "\x02\x04\x04\x00\x00\x00\x00\x00\x00\x00\x40" +
	"\x02\x08\x02\x81\xff\xff\xff\xff\xff\xff\xff\xfd" + "\x02\x10\x05\xc0\x01" + "\x02\x10\x05\x010"

func TestJSONTreeEncoding(t *testing.T) {
	v, err := ParsePayload(treePayload(sampleTree), ReaderOptions{})
	require.NoError(t, err)
	require.Equal(t, `{"a\"":[null,"é\n",2.0,-3,true,false]}`, jsonTextOf(&v))
	for nodes, reason := range map[string]string{
		"\x02\x03":                 "node type 3",
		"\x02\x20\x02\x01\x02\x01": "without a name",
		"\x02\x04\x04\x00\x00\x00\x00\x00\x00\xf8\x7f": "invalid JSON",
		strings.Repeat("\x02\x40\x40\x02\x01", 1000):   "recursion limit",
	} {
		_, err := ParsePayload(treePayload(nodes), ReaderOptions{})
		require.ErrorContains(t, err, reason)
	}
}

func TestAlteredDocumentsAreReported(t *testing.T) {
	var doubles strings.Builder
	for i, rng := 0, rand.New(rand.NewPCG(1, 2)); i < 1000; i++ {
		fmt.Fprintf(&doubles, `"%d":[%.17g,%[2]v,%.17[3]g],`, i, math.Float64frombits(rng.Uint64()>>2), rng.Float64())
	}
	for text, want := range map[string]string{
		`{"a": [1.50, 1E2, -0, 0e5, 1.000000000000000000, 18446744073709551615], "\u0062": "\/\ufffd"}`: "",
		"{" + doubles.String() + `"x":0.10000000000000001}`:                                             "",

		"{" + doubles.String() + `"1":0}`: `at "", members with the same name are reduced to the last one`,
		`{"o":{"a":1,"a":2}}`:             `at "/o", members with the same name are reduced to the last one`,
		`{"wei":25000000000000000001}`:    `at "/wei", 25000000000000000001 becomes 2.5e19`,
		`[71234567890123457000]`:          `at "/0", 71234567890123457000 becomes 7.123456789012346e19`,
		`[71234567890123457000.0]`:        `at "/0", 71234567890123457000.0 becomes 7.123456789012346e19`,
		`[25000000000000000000]`:          `at "/0", 25000000000000000000 becomes 2.5e19`,
		`[0,1234567890123456.78]`:         `at "/1", 1234567890123456.78 becomes 1234567890123456.8`,
		`[9007199254740993.0,1e-400]`:     `at "/0", 9007199254740993.0 becomes 9007199254740992.0 (the first of 2 changes)`,
		"[\"Ren\xe9\"]":                   `at "/0", bytes that are not UTF-8 are read as Latin-1`,
		`["\udc00"]`:                      `at "/0", an unpaired surrogate becomes U+FFFD`,
	} {
		file := "VALKEY080"
		for _, text := range []string{text, "1", text + strings.Repeat(" ", scratchKeep)} {
			payload := jsonPayload(3, text, "")
			file += asRecord(string(payload[:len(payload)-payloadFooter]))
		}
		r, rec := NewReader(strings.NewReader(file), ReaderOptions{Databases: 1}), new(Record)
		for _, want := range []string{want, "", want} {
			require.NoError(t, r.Next(rec))
			require.Equal(t, want, rec.Altered)
		}
	}
}

func TestInvalidUTF8IsConvertedOnlyIfReported(t *testing.T) {
	payload := jsonPayload(3, "{\"\xe4\":\"Ren\xe9\\n€\"}", "")
	rec, err := ParseRecord(payload, ReaderOptions{})
	require.NoError(t, err)
	require.Equal(t, `{"ä":"René\n€"}`, jsonTextOf(&rec.Value))
	require.Contains(t, rec.Altered, "Latin-1")
	_, err = ParsePayload(payload, ReaderOptions{})
	require.ErrorIs(t, err, ErrPayloadData)
}

func FuzzForeignJSON(f *testing.F) {
	f.Add(sampleTree)
	f.Add("{\"\xe9\":[1e-400,0.10000000000000001,\"\\ud800\"],\"é\":1}")
	f.Fuzz(func(t *testing.T, input string) {
		for _, payload := range [][]byte{treePayload(input), jsonPayload(3, input, "")} {
			rec, err := ParseRecord(payload, ReaderOptions{})
			if err != nil {
				continue
			}
			if _, err := ParsePayload(payload, ReaderOptions{}); err != nil {
				require.NotEmpty(t, rec.Altered)
			}
			again, err := ParseRecord(AppendPayload(nil, &rec.Value, WriterOptions{}), ReaderOptions{})
			require.NoError(t, err)
			require.Empty(t, again.Altered)
			require.Equal(t, jsonTextOf(&rec.Value), jsonTextOf(&again.Value))
		}
	})
}
