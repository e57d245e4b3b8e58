package rdb

import (
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// The parts of the hash {id: 42, name: Ada} with template 7. A listpack follows its length.
const (
	namesAsStrings  = "\x02\x02id\x04name"
	namesAsPack     = "\x11\x11\x00\x00\x00\x02\x00\x82id\x03\x84name\x05\xff"
	valuesAsStrings = "\xc0\x2a\x03Ada"
	valuesAsPack    = "\x10\x10\x00\x00\x00\x03\x00\x07\x01\x2a\x01\x83Ada\x04\xff"
	templateRecord  = "\xf2\x07" + namesAsStrings
	noChecksum      = "\x00\x00\x00\x00\x00\x00\x00\x00"
)

var templateHashes = []string{
	"\x1d\x00" + namesAsPack + valuesAsPack, "\x1d\x01" + namesAsStrings + valuesAsPack,
	"\x1f\x00" + namesAsPack + valuesAsStrings, "\x1f\x01" + namesAsStrings + valuesAsStrings,
	"\x1e" + valuesAsPack, "\x20\x07" + valuesAsStrings,
}

func asRecord(body string) string { return body[:1] + "\x01k" + body[1:] }

func hashContents(v *Value) map[string]string {
	all := map[string]string{}
	v.hash().Each(func(field, val []byte) bool {
		all[string(field)] = string(val)
		return true
	})
	return all
}

func TestTemplateHashes(t *testing.T) {
	want, tiny := map[string]string{"id": "42", "name": "Ada"}, value.DefaultLimits()
	tiny.HashEntries = 1
	for _, o := range []ReaderOptions{{Databases: 1}, {Databases: 1, Limits: tiny}} {
		for _, body := range templateHashes {
			file := "REDIS0015" + templateRecord + "\xf2\x08\x01\x01x\xfe\x00" + strings.Repeat(asRecord(body), 2) + "\xff" + noChecksum
			r, rec := NewReader(iotest.OneByteReader(strings.NewReader(file)), o), new(Record)
			for range 2 {
				require.NoError(t, r.Next(rec))
				require.Equal(t, want, hashContents(&rec.Value))
			}
			require.NoError(t, r.Next(rec))
			require.Equal(t, KindEnd, rec.Kind)

			v, err := ParsePayload([]byte(body+"\x0f\x00"+noChecksum), o)
			if body[0] == typeTemplatePackRef || body[0] == typeTemplateArrayRef {
				require.ErrorContains(t, err, "undefined")
				continue
			}
			require.NoError(t, err)
			require.Equal(t, want, hashContents(&v))
		}
	}
}

func TestDamagedTemplatesAreRefused(t *testing.T) {
	for records, reason := range map[string]string{
		templateRecord + templateRecord:                        "defined twice",
		templateRecord + asRecord("\x20\x08"):                  "undefined",
		asRecord("\x1f\x01\x00"):                               "empty",
		asRecord("\x1f\x02"):                                   "unknown form",
		asRecord("\x1f\x00\x01x"):                              "integrity",
		asRecord("\x1d\x01\x01\x01a" + valuesAsPack):           "one value for each",
		asRecord("\x1d\x01\x03\x01a\x01b\x01c" + valuesAsPack): "one value for each",
		asRecord("\x1f\x01\x02\x01a\x01a" + valuesAsStrings):   "repeats a field",
		asRecord("\x1f\x01\x80\x7f\xff\xff\xff\x00\x00"):       "repeats a field", // before it reads the other names
		"\xf2\x00\x81\x7f\xff\xff\xff\xff\xff\xff\xff":         "unexpected end",
	} {
		_, _, err := readAll(strings.NewReader("REDIS0015"+records), ReaderOptions{})
		require.ErrorContains(t, err, reason)
	}
}

func TestPayloadFootersOfLaterServers(t *testing.T) {
	const body = "\x00\x01v"
	for payload, want := range map[string]error{
		string(appendFooterOf(15, []byte(body), 0)): nil,
		string(appendFooterOf(81, []byte(body), 0)): nil,
		body + "\x0f\x0012345678":                   ErrPayloadFooter,
		body + "\x0a\x00" + noChecksum:              ErrPayloadFooter,
		body + "\x51\x00" + noChecksum:              ErrPayloadFooter,
	} {
		_, err := ParsePayload([]byte(payload), ReaderOptions{})
		require.ErrorIs(t, err, want)
	}
}

func FuzzTemplateHash(f *testing.F) {
	for _, body := range templateHashes {
		f.Add(templateRecord + asRecord(body))
	}
	f.Fuzz(func(t *testing.T, records string) {
		r, rec := NewReader(strings.NewReader("REDIS0015"+records), ReaderOptions{Databases: 1}), new(Record)
		for r.Next(rec) == nil && rec.Kind == KindKey && rec.Value.Type == value.Hash {
			again, err := ParsePayload(AppendPayload(nil, &rec.Value, WriterOptions{}), ReaderOptions{})
			require.NoError(t, err)
			require.Equal(t, hashContents(&rec.Value), hashContents(&again))
		}
	})
}
