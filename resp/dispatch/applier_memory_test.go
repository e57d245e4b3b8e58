package dispatch_test

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/session"
)

func TestApplierReleasesTheRequestsOfEarlierBatches(t *testing.T) {
	a := newRig(t, nil, nil).d.NewApplier(session.Primary)
	input := make([]byte, 1<<20)
	buffer := weak.Make(&input[0])
	require.NoError(t, a.Apply([][]byte{[]byte("DEL"), input[:1], input[1:3]}))
	a.Ahead(nil)
	require.NoError(t, a.Apply([][]byte{[]byte("SET"), []byte("k"), []byte("v")}))
	runtime.GC()
	require.True(t, buffer.Value() == nil, "the applier still refers to the input")
	runtime.KeepAlive(a)
}
