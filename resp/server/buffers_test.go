package server

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A buffer's capacity counts as the client's memory, so clients that stall during a large request can delay others.
// The pools start empty, because copyInput may reuse a free buffer of the announced size.
func TestAPartialRequestDoesNotAllocateItsAnnouncedSize(t *testing.T) {
	const header = 32
	for _, tc := range []struct{ announced, sent, limit int }{
		{announced: 500 << 20, sent: header, limit: 512 << 10},
		{announced: 4 << 20, sent: 1 << 20, limit: 3 << 20},
		{announced: 32 << 20, sent: 5 << 20, limit: 20 << 20},
	} {
		l := &Loop{srv: &Server{}}
		l.srv.settings.Store(&Settings{})
		in := l.copyInput(make([]byte, header), tc.announced)
		for len(in) < tc.sent {
			in = l.growInput(in, tc.announced)
			in = in[:min(cap(in), tc.sent)]
		}
		assert.LessOrEqual(t, cap(in), tc.limit, "the client sent %d of %d bytes", tc.sent, tc.announced)
	}
}
