//go:build !portable

package server

import (
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// pipeInput is an Input without a goroutine. Each byte releases all writes so far.
type pipeInput struct {
	r, w    *os.File
	release func()
	muted   atomic.Bool
}

func (in *pipeInput) Control(f func(uintptr)) error { f(in.r.Fd()); return nil }
func (in *pipeInput) Mute(on bool)                  { in.muted.Store(on) }

func (in *pipeInput) Poll() bool {
	n, _ := unix.Read(int(in.r.Fd()), make([]byte, 1))
	in.release()
	return n > 0
}

func TestLoopReadsInputsUntilItStalls(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	for _, loops := range []int{1, 4} {
		t.Run(fmt.Sprint(loops, " loops"), func(t *testing.T) {
			h := newToy()
			var off atomic.Int64
			in := &pipeInput{}
			held, unblock := make(chan bool), make(chan struct{})
			h.onCmd = func(c *Conn, argv [][]byte) bool {
				switch string(argv[0]) {
				case "WRITE":
					c.Out.Simple("written")
					c.HoldUntil(off.Add(1), false)
				case "BLOCK":
					held <- in.muted.Load()
					<-unblock
					c.Out.Simple("unblocked")
				default:
					return false
				}
				return true
			}
			s := serve(t, h, func(o *Options) { o.Loops, o.Adaptive, o.Brisk = loops, true, true })
			var err error
			in.r, in.w, err = os.Pipe()
			require.NoError(t, err)
			defer in.r.Close()
			var polls atomic.Int64
			in.release = func() { polls.Add(1); s.Release(off.Load()) }
			defer s.ShareInput(in)()
			c := dial(t, s)
			busyUntil := func(what string, done func() bool) {
				eventually(t, what, func() bool {
					for range 100 {
						c.send("PING\r\n")
						c.expect("+PONG\r\n")
					}
					return done()
				})
			}

			c.send("WRITE\r\n")
			eventually(t, "the reply is held", func() bool { return off.Load() == 1 })
			writer := c
			c = dial(t, s)
			_, err = in.w.WriteString("x")
			require.NoError(t, err)
			busyUntil("the loop reads the input", func() bool { return polls.Load() == 1 })
			writer.expect("+written\r\n")

			for wasReading := false; !wasReading; {
				busyUntil("the loop takes the input", in.muted.Load)
				c.send("BLOCK\r\n")
				wasReading = <-held
				eventually(t, "the stalled loop gives the input back", func() bool { return !in.muted.Load() })
				unblock <- struct{}{}
				c.expect("+unblocked\r\n")
			}

			require.NoError(t, in.w.Close())
			busyUntil("the loop drops an input that has ended", func() bool { return len(s.inputs.load()) == 0 && !in.muted.Load() })
		})
	}
}
