//go:build !portable

package server

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// onLoopGoroutine reports whether the caller runs on a loop's own goroutine.
func onLoopGoroutine() bool {
	stack := make([]byte, 16<<10)
	return strings.Contains(string(stack[:runtime.Stack(stack, false)]), "(*Loop).run(")
}

func TestSendReplies(t *testing.T) {
	h := newToy()
	var off atomic.Int64
	waiting, unblock := make(chan *Conn), make(chan struct{})
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		switch string(argv[0]) {
		case "WRITE":
			c.Out.Simple("written")
			c.HoldUntil(off.Add(1), false)
		case "WAIT":
			c.Pause()
			waiting <- c
		case "WHERE":
			c.Out.Simple(map[bool]string{true: "loop", false: "elsewhere"}[onLoopGoroutine()])
		case "BLOCK":
			waiting <- c
			<-unblock
		default:
			return false
		}
		return true
	}
	s := serve(t, h, func(o *Options) { o.Loops = 1 })
	c := dial(t, s)
	// wait sends requests and answers their WAIT. It reports whether the answer was written in place of the loop.
	wait := func(requests string, before func(*Conn)) bool {
		c.send(requests)
		conn := <-waiting
		time.Sleep(2 * time.Millisecond) // raises the loop's average wait
		var inPlace atomic.Bool
		s.SendReplies(func() {
			before(conn)
			s.Release(off.Load())
			conn.Reply(func() {
				inPlace.Store(!onLoopGoroutine())
				conn.Out.Simple("waited")
				conn.Resume()
			})
		})
		c.expect("+written\r\n+waited\r\n")
		return inPlace.Load()
	}
	eventually(t, "a reply is sent in place", func() bool { return wait("WRITE\r\nWAIT\r\n", func(*Conn) {}) })

	// Only the loop runs commands and other posted functions.
	for range 10 {
		wait("WRITE\r\nWAIT\r\nWHERE\r\n", func(*Conn) {})
		c.expect("+loop\r\n")
		ranOnLoop := make(chan bool, 1)
		wait("WRITE\r\nWAIT\r\n", func(conn *Conn) { conn.Post(func() { ranOnLoop <- onLoopGoroutine() }) })
		require.True(t, <-ranOnLoop)
	}

	// A busy loop does not delay the caller, and sends the reply itself.
	c.send("WRITE\r\nBLOCK\r\n")
	<-waiting
	s.SendReplies(func() { s.Release(off.Load()) })
	close(unblock)
	c.expect("+written\r\n")
}
