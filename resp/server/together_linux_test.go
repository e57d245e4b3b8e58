//go:build !portable

package server

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func bulk(v string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(v), v) }

// bothWays runs the test with one system call for each connection and with one for several, and in the end makes sure of that.
func bothWays(t *testing.T, test func(t *testing.T, serve func(Handler) *Server)) {
	for _, oneByOne := range []bool{true, false} {
		t.Run(fmt.Sprintf("one by one %v", oneByOne), func(t *testing.T) {
			var s *Server
			test(t, func(h Handler) *Server {
				s = serve(t, h, func(o *Options) { o.OneByOne = oneByOne })
				return s
			})
			if ring := s.loops[0].poll.together != nil; ring {
				eventually(t, "several were served by one call", func() bool { return s.Stats.Together.Load() > 0 })
			} else {
				require.Zero(t, s.Stats.Together.Load())
			}
		})
	}
}

// TestManyAtOnce has more clients than one call serves do all kinds of things in the same rounds: each gets what it would
// get alone.
func TestManyAtOnce(t *testing.T) {
	bothWays(t, func(t *testing.T, serve func(Handler) *Server) {
		h := newToy()
		h.onCmd = func(c *Conn, argv [][]byte) bool {
			if string(argv[0]) != "NAP" { // its reply comes in a later round, and what the client sent behind it waits
				return false
			}
			c.Pause()
			c.Do(func() {
				c.Out.Simple("awake")
				c.Resume()
			})
			return true
		}
		s := serve(h)
		big := strings.Repeat("b", 3*batchReadSize)
		type step struct{ say, hear string }
		kinds := []func(i int) []step{
			func(i int) []step {
				v := fmt.Sprint("value ", i)
				return []step{{request("ECHO", v), bulk(v)}, {strings.Repeat(request("ECHO", v), 20), strings.Repeat(bulk(v), 20)}, {"PING\r\n", "+PONG\r\n"}}
			},
			func(i int) []step { // cut inside a request
				all, cut := request("ECHO", "first")+request("ECHO", "second"), 1+i%20
				return []step{{all[:cut], ""}, {all[cut:], bulk("first") + bulk("second")}, {"PING\r\n", "+PONG\r\n"}}
			},
			func(int) []step { // more than is read at a time, then little, then much to send
				return []step{{request("ECHO", big), bulk(big)}, {"PING\r\n", "+PONG\r\n"}, {request("ECHO", big+big), bulk(big + big)}}
			},
			func(int) []step {
				return []step{{"NAP\r\nPING\r\n", "+awake\r\n+PONG\r\n"}, {"PING\r\nNAP\r\n", "+PONG\r\n+awake\r\n"}, {"PING\r\n", "+PONG\r\n"}}
			},
			func(int) []step { return []step{{"PING\r\n", "+PONG\r\n"}, {"QUIT\r\n", "+OK\r\n"}} },
			func(int) []step {
				return []step{{"PING\r\n", "+PONG\r\n"}, {"*1\r\n!\r\n", "-ERR Protocol error: expected '$', got '!'\r\n"}}
			},
		}
		const clients = 3*togetherMost + 10
		var all [clients]*client
		var plans [clients][]step
		for i := range all {
			all[i], plans[i] = dial(t, s), kinds[i%len(kinds)](i/len(kinds))
		}
		for round := range 3 {
			atOnce(s, func() {
				for i, c := range all {
					if round < len(plans[i]) {
						c.send(plans[i][round].say)
					}
				}
			})
			for i, c := range all {
				if round == len(plans[i]) {
					c.expectEnd()
					continue
				}
				c.expect(plans[i][round].hear)
			}
		}
	})
}

// TestInterludeKeepsWhatIsBeingExecuted: while a command lets others be served, its own arguments, and the requests that were
// read with it, stay what they are.
func TestInterludeKeepsWhatIsBeingExecuted(t *testing.T) {
	bothWays(t, func(t *testing.T, serve func(Handler) *Server) {
		const clients = 20
		var all, late [clients]*client
		between := true
		h := newToy()
		h.onCmd = func(c *Conn, argv [][]byte) bool {
			if string(argv[0]) != "SLOW" {
				return false
			}
			if between {
				between = false
				for i, c := range late {
					c.send(request("ECHO", fmt.Sprint("late ", i)))
				}
				c.Loop().Interlude()
			}
			c.Out.Bulk(argv[1])
			return true
		}
		s := serve(h)
		for i := range all {
			all[i], late[i] = dial(t, s), dial(t, s)
		}
		atOnce(s, func() {
			for i, c := range all {
				c.send(request("SLOW", fmt.Sprint("first ", i)) + request("SLOW", fmt.Sprint("second ", i)))
			}
		})
		for i, c := range all {
			c.expect(bulk(fmt.Sprint("first ", i)) + bulk(fmt.Sprint("second ", i)))
			late[i].expect(bulk(fmt.Sprint("late ", i)))
		}
	})
}

// rings returns the descriptors of this process' rings.
func rings(t *testing.T) (all []int) {
	files, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	for _, f := range files {
		if name, _ := os.Readlink("/proc/self/fd/" + f.Name()); strings.Contains(name, "[io_uring]") {
			fd, err := strconv.Atoi(f.Name())
			require.NoError(t, err)
			all = append(all, fd)
		}
	}
	return all
}

// TestRingThatGivesOut: while the kernel takes no requests (here the ring's descriptor is not one), clients are served one by one.
func TestRingThatGivesOut(t *testing.T) {
	before := rings(t)
	s := serve(t, newToy(), nil)
	own := slices.DeleteFunc(rings(t), func(fd int) bool { return slices.Contains(before, fd) })
	if len(own) == 0 {
		t.Skip("no io_uring here")
	}
	ring := own[0]
	null, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer null.Close()
	kept, err := unix.Dup(ring)
	require.NoError(t, err)
	defer unix.Close(kept)

	var all [10]*client
	for i := range all {
		all[i] = dial(t, s)
	}
	for round, fd := range []int{kept, int(null.Fd()), kept} {
		served := s.Stats.Together.Load()
		atOnce(s, func() {
			require.NoError(t, unix.Dup3(fd, ring, unix.O_CLOEXEC))
			for _, c := range all {
				c.send("PING\r\n")
			}
		})
		for _, c := range all {
			c.expect("+PONG\r\n")
		}
		if fd == kept {
			eventually(t, fmt.Sprint("the ring serves in round ", round), func() bool { return s.Stats.Together.Load() > served })
		}
	}
}
