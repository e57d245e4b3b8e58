package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

func TestJSONTreeIsCompressedWhenCreatedOrIdle(t *testing.T) {
	r := newRecords(t, 0)
	for version, compressedAtOnce := range []bool{true, false} {
		var b value.JSONBuilder
		doc, err := b.Parse(fmt.Appendf(nil, `{"version":%d,"text":%q}`, version, strings.Repeat("a long text ", 300)), value.JSONFloat64)
		require.NoError(t, err)
		hash, v := doc.Hash(), value.JSONValue(b.Document())
		require.NotNil(t, v.Object)
		r.with(0, func(x *Txn, key []byte) { x.SetValue(key, &v, NoExpire) })
		for _, compressed := range []bool{compressedAtOnce, true} {
			r.with(0, func(x *Txn, key []byte) {
				e, _ := x.Lookup(key, 0)
				stored := e.Value()
				require.Equal(t, hash, stored.JSONRoot().Hash())
				require.Equal(t, value.Raw, e.Encoding())
				require.Equal(t, compressed || r.codec.Always, e.SavedBytes() > 0)
			})
			r.pass(3 * backlogDelayMs)
		}
	}
}
