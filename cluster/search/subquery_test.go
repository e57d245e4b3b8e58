package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func FuzzSplitPart(f *testing.F) {
	f.Add([]byte(`{"slots":[[0,1]]}`), []byte("*2\r\n$1\r\na\r\n$9\r\n"))
	f.Add([]byte{}, []byte("*2\r\n$-1\r\n"))
	f.Fuzz(func(t *testing.T, header, encoded []byte) {
		splitPart(encoded) // any bytes are safe
		w := resp.NewWriter(nil, resp.RESP3)
		writePart(w, header, encoded)
		gotHeader, gotEncoded, ok := splitPart(w.Bytes())
		require.True(t, ok)
		require.Equal(t, string(header), string(gotHeader))
		require.Equal(t, string(encoded), string(gotEncoded))
		_, _, ok = splitPart(w.Bytes()[:w.Len()-1])
		require.False(t, ok)
	})
}
