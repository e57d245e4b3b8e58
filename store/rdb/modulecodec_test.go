package rdb

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// The test registers module types whose value is a single string.
func TestModuleCodecIsChosenByName(t *testing.T) {
	builtIn := codecs
	t.Cleanup(func() { codecs = builtIn })
	register := func(typ value.Type, name string) {
		codecs = append(slices.Clone(codecs), codec{typ: typ, module: &moduleCodec{
			name: name, version: 700,
			read: func(d *Decoder, version int, v *Value) (err error) {
				require.Equal(t, 700, version)
				if _, err = d.Len(); err == nil {
					v.Type, v.Encoding = typ, value.Raw
					v.Payload, err = d.String()
				}
				return err
			},
			write: func(e *Encoder, v *Value) {
				e.Len(moduleString)
				e.String(v.Payload)
			},
		}})
	}
	known := Value{Type: 100, Encoding: value.Raw, Payload: []byte("known")}
	other := Value{Type: 101, Encoding: value.Raw, Payload: []byte("other")}
	register(known.Type, "Known-_09")
	withKnown := codecs
	register(other.Type, "OtherType")

	var file bytes.Buffer
	w := NewWriter(&file, WriterOptions{})
	w.Begin(Info{})
	w.Select(0, 2, 0)
	w.Entry(Attributes{}, []byte("a"), &other)
	w.Entry(Attributes{}, []byte("b"), &known)
	require.NoError(t, w.End())
	knownDump, otherDump := AppendPayload(nil, &known, WriterOptions{}), AppendPayload(nil, &other, WriterOptions{})

	codecs = withKnown
	got, err := ParsePayload(knownDump, ReaderOptions{})
	require.NoError(t, err)
	require.Equal(t, known, got)
	_, err = ParsePayload(otherDump, ReaderOptions{})
	require.ErrorIs(t, err, ErrModuleValue)

	var skipped []string
	r := NewReader(&file, ReaderOptions{Databases: 1, SkipModuleKeys: true, SkippedModule: func(m ModuleData) { skipped = append(skipped, m.Module) }})
	rec := Record{Kind: KindAux}
	for rec.Kind != KindKey {
		require.NoError(t, r.Next(&rec))
	}
	require.Equal(t, known, rec.Value)
	require.Equal(t, []string{"OtherType"}, skipped)
}
