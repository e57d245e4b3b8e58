package bus

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecodeAllocatesAPayloadOnce(t *testing.T) {
	const size = 512 << 10
	c := NewCodec()
	frame, err := c.Append(nil, &Msg{Body: &Publish{Payload: make([]byte, size)}})
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m, err := c.Decode(frame)
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.Len(t, m.Body.(*Publish).Payload, size)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(3*size))
}
