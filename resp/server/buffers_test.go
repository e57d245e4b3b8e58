package server

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestALargeRequestIsMostlyReadInPlace(t *testing.T) {
	const options = len("$2\r\nEX\r\n$4\r\n3600\r\n")
	for _, need := range []int{100 << 10, 300 << 10, 512<<10 + 50, 1<<20 + 50} {
		l := &Loop{srv: &Server{}}
		l.srv.settings.Store(&Settings{})
		// receive simulates reads that fill the buffer, and returns the number of bytes that were copied.
		receive := func() (copied int) {
			in := make([]byte, batchReadSize)
			for len(in) < need+options {
				copied += len(in)
				in = l.growInput(in, max(need, len(in)+1))
				in = in[:min(cap(in), need+options)]
			}
			l.recycle(in)
			return copied
		}
		assert.Less(t, receive(), need/4, "%d bytes with empty pools", need)
		assert.Equal(t, batchReadSize, receive(), "%d bytes with a pooled buffer", need)
	}
}

func TestAnAnnouncedSizeAloneAllocatesLittle(t *testing.T) {
	var l Loop
	assert.Less(t, cap(l.growInput(make([]byte, 30), 500<<20)), 5*readSize)
}
