package rdb

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// These spell out the items of RediSearch's format: a tag, and then an integer (2), a double (4) or a string (5).
const (
	suggestionsID = "\x07\x81\xb6\xb8\x9e\xb7\x2a\x5e\xd0" // the type byte and "trietype0"; the version follows
	oakEntry      = "\x05\x04Oak\x00" + "\x04\x00\x00\x00\x00\x00\x00\x04\x40"
	elmEntry      = "\x05\x04elm\x00" + "\x04\x00\x00\x00\x00\x00\x00\xf0\xbf"
	somePayload   = "\x05\x04a\x00b\x00"
	emptyPayload  = "\x05\x01\x00"
)

var suggestionsByVersion = []string{
	"\x00\x02\x02" + oakEntry + elmEntry,
	"\x01\x02\x02" + elmEntry + emptyPayload + oakEntry + somePayload,
	"\x02\x02\x02" + oakEntry + somePayload + "\x02\x00" + elmEntry + emptyPayload + "\x02\x07",
}

func suggestionsPayload(items string) []byte {
	return appendFooter([]byte(suggestionsID+items+"\x00"), 0)
}

func parseSuggestions(t *testing.T, items string) (Value, []value.Suggestion) {
	v, err := ParsePayload(suggestionsPayload(items), ReaderOptions{})
	require.NoError(t, err)
	return v, slices.Collect(v.Object.(value.SuggestionDictionary).From(0))
}

func TestSuggestionsOfEveryVersionAreWrittenAsVersion1(t *testing.T) {
	for version, items := range suggestionsByVersion {
		v, entries := parseSuggestions(t, items)
		want := []value.Suggestion{{Text: []byte("elm"), Payload: []byte{}, Weight: -1}, {Text: []byte("Oak"), Payload: []byte{}, Weight: 2.5}}
		if version > 0 {
			want[1].Payload = []byte("a\x00b")
			require.Equal(t, suggestionsPayload(suggestionsByVersion[1]), AppendPayload(nil, &v, WriterOptions{}))
		}
		require.Equal(t, want, entries, version)
	}
}

func TestOddSuggestionsThatRediSearchWritesAreLoaded(t *testing.T) {
	_, entries := parseSuggestions(t, "\x01\x02\x00")
	require.Empty(t, entries)

	_, entries = parseSuggestions(t, "\x00\x02\x01"+strings.Replace(elmEntry, "\xf0\xbf", "\xf8\xff", 1))
	require.Zero(t, entries[0].Weight, "NaN")
}

func TestDamagedSuggestionsAreRefused(t *testing.T) {
	for name, items := range map[string]string{
		"a later version":     "\x03\x02\x00",
		"too few entries":     "\x00\x02\x81\xff\xff\xff\xff\xff\xff\xff\xff" + oakEntry,
		"too many entries":    "\x00\x02\x01" + oakEntry + elmEntry,
		"no final zero":       "\x00\x02\x01" + strings.Replace(oakEntry, "k\x00", "ks", 1),
		"an empty string":     "\x01\x02\x01" + oakEntry + "\x05\x00",
		"no document counter": "\x02\x02\x01" + oakEntry + emptyPayload,
	} {
		_, err := ParsePayload(suggestionsPayload(items), ReaderOptions{})
		require.Error(t, err, name)
	}
}

func FuzzSuggestionsPayload(f *testing.F) {
	for _, items := range suggestionsByVersion {
		f.Add(items)
	}
	f.Fuzz(func(t *testing.T, items string) {
		v, err := ParsePayload(suggestionsPayload(items), ReaderOptions{})
		if err != nil || v.Type != value.Suggestions {
			return
		}
		s := v.Object.(value.SuggestionDictionary)
		for entry := range s.From(0) {
			search := s.Search(value.SuggestionQuery{Prefix: entry.Text[:min(len(entry.Text), 3)], Fuzzy: true, Max: 2})
			for !search.Step() {
			}
			search.Close()
			_, found := s.Find(entry.Text)
			require.True(t, found)
		}
		written := AppendPayload(nil, &v, WriterOptions{})
		again, err := ParsePayload(written, ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, written, AppendPayload(nil, &again, WriterOptions{}))
	})
}
