package replay

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

func TestCommandsOfOtherModulesAreCopied(t *testing.T) {
	for version, same := range map[string]bool{"8.8.0": true, "7.2.4": false, "8.0.3": false, "8.10.0": false} {
		require.Equal(t, same, SameModules(map[string]string{"redis_version": version}), version)
	}
	table := Table{"JSON.DEL": 1, "JSON.MSET": 1, "INCR": 1}
	for line, want := range map[string][]Step{
		"JSON.DEL a $.pen":      {{Key: Key{0, "a"}}},
		"JSON.MSET a $ 1 b $ 2": {{Key: Key{0, "a"}}, {Key: Key{0, "b"}}},
		"INCR a.b":              {{Key: Key{0, "a.b"}, Argv: []string{"INCR", "a.b"}}},
	} {
		e, err := table.Translate(0, strings.Fields(line))
		require.NoError(t, err)
		ForOtherModules(e.Steps)
		require.Equal(t, want, e.Steps, line)
	}
}

// dumpJSON returns the payload of a module that stores text verbatim.
func dumpJSON(text string) []byte {
	s := rdb.AppendPayload(nil, &rdb.Value{Type: value.String, Encoding: value.Raw, Payload: []byte(text)}, rdb.WriterOptions{Compress: true})
	return slices.Concat([]byte{rdb.TypeModule2}, []byte(jsonTextHeader), Body(s)[1:], make([]byte, 1+footerBytes))
}

func TestAlteration(t *testing.T) {
	for text, want := range map[string]string{
		`7`: "",
		`{"a": [1.50, 1E2, 0.1], "\u0062": "\/"}`:                  "",
		`{"wei":25000000000000000001}`:                             `"25000000000000000001" becomes "2.5e19"`,
		`[` + strings.Repeat("true,", 99) + `1234567890123456.78]`: `"1234567890123456.78" becomes "1234567890123456.8"`,
	} {
		dump := dumpJSON(text)
		v, err := rdb.ParsePayload(dump, rdb.ReaderOptions{SkipChecksum: true})
		require.NoError(t, err)
		require.Equal(t, want, Alteration(Body(dump), &rdb.Record{Value: v}), text)
	}
}

func FuzzJSONText(f *testing.F) {
	f.Add(`{"a":1}`)
	f.Fuzz(func(t *testing.T, text string) {
		jsonDifference(jsonText([]byte(jsonTextHeader+text)), []byte(text))
		require.Equal(t, text, string(jsonText(Body(dumpJSON(text)))))
	})
}
