package hash

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzFieldset(f *testing.F) {
	f.Add([]byte("name,id,,age"))
	f.Add([]byte("\x01\x01,\x00\x09b"))
	f.Fuzz(func(t *testing.T, text []byte) {
		fields := bytes.Split(text, []byte(","))
		require.Contains(t, []int{0, 2 * len(fields)}, len(appendPairs(nil, text, fields)))
		if encoded := encodeFieldset(fields); encoded != nil {
			pairs := appendPairs(nil, encoded[len(fieldsetMagic):], fields)
			for i := range fields {
				require.Equal(t, string(pairs[2*i]), string(pairs[2*i+1]))
			}
		}
	})
}
