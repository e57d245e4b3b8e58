//go:build !portable

package server

import (
	"sync/atomic"
	"testing"
)

// A process can be frozen between the start of a round and a read. What it reads then must not run under the lease of before.
func TestMonoIsNotOlderThanTheRequest(t *testing.T) {
	var now atomic.Int64
	h := newToy()
	h.onCmd = func(c *Conn, _ [][]byte) bool {
		c.Out.Int(c.Loop().Mono)
		return true
	}
	s := serve(t, h, func(o *Options) { o.Loops, o.Clock = 1, func() (int64, int64) { return 1, now.Load() } })
	c := dial(t, s)
	c.send("NOW\r\n")
	c.expect(":0\r\n")
	atOnce(s, func() {
		c.send("NOW\r\n")
		s.loops[0].Post(func() { now.Store(7) }) // mail runs after the round has read the clock
	})
	c.expect(":7\r\n")
}
