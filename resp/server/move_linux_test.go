//go:build !portable

package server

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/internal/balance"
)

const testLoops = 4

// adaptive turns Brisk off, which needs a processor for each loop.
func adaptive(o *Options) { o.Loops, o.Adaptive, o.Brisk = testLoops, true, false }

// locator returns a handler with the commands WHERE, which returns the loop, PIN, BLOCK, and HANG, which runs until resume is closed.
func locator(t *testing.T) (h *toy, hanging, resume chan struct{}) {
	t.Setenv(shuffleVariable, "")
	h, hanging, resume = newToy(), make(chan struct{}), make(chan struct{})
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		switch string(argv[0]) {
		case "PIN":
			c.Context = "pinned"
		case "HANG":
			close(hanging)
			<-resume
		case "BLOCK":
			c.Pause()
			c.Resume()
		case "WHERE":
		default:
			return false
		}
		c.Out.Int(int64(c.Loop().Index()))
		return true
	}
	return h, hanging, resume
}

func (c *client) loopOf(command string) int {
	c.t.Helper()
	c.send(request(command))
	line, err := c.r.ReadString('\n')
	require.NoError(c.t, err)
	index, err := strconv.Atoi(strings.Trim(line, ":\r\n"))
	require.NoError(c.t, err)
	return index
}

// gathered connects two clients for each loop, and returns when all are on the leader.
func gathered(t *testing.T, s *Server) (clients []*client) {
	for range 2 * testLoops {
		clients = append(clients, dial(t, s))
	}
	eventually(t, "all clients on one loop", func() bool {
		s.balancer.order[0].Post(func() { s.balancer.planner = balance.Planner{} }) // a pause of the machine looks like a long command
		together := true
		for _, c := range clients {
			together = c.loopOf("WHERE") == testLoops-1 && together
		}
		return together && s.ActiveLoops() == 1
	})
	return clients
}

func TestClientsGatherUnlessTheyHaveState(t *testing.T) {
	h, _, _ := locator(t)
	s := serve(t, h, adaptive)
	pinned := dial(t, s)
	home := pinned.loopOf("PIN")
	gathered(t, s)
	for range 10 {
		require.Equal(t, home, pinned.loopOf("WHERE"))
	}
}

func TestClientsThatBlockUseAllLoops(t *testing.T) {
	h, _, _ := locator(t)
	used := map[int]bool{}
	for _, c := range gathered(t, serve(t, h, adaptive)) {
		c.loopOf("BLOCK")
		c.loopOf("WHERE") // this one may have arrived before the move
		used[c.loopOf("WHERE")] = true
	}
	require.Len(t, used, testLoops)
}

func TestAClientThatOnlyReceivesPushesMoves(t *testing.T) {
	h, _, _ := locator(t)
	s := serve(t, h, adaptive)
	gathered(t, s)
	conns := s.balancer.order[0].all.snapshot()
	s.balancer.longCommand.Max(int64(time.Second))
	eventually(t, "the subscribers are on all loops", func() bool {
		used := map[*Loop]bool{}
		for _, c := range conns {
			c.Push([]byte("+news\r\n"))
			used[c.Loop()] = true
		}
		return len(used) == testLoops
	})
}

func TestAnExactNumberOfLoopsMovesNothing(t *testing.T) {
	h, _, _ := locator(t)
	s := serve(t, h, func(o *Options) { o.Loops = testLoops })
	for i := range testLoops {
		c := dial(t, s)
		require.Equal(t, []int{i, i}, []int{c.loopOf("WHERE"), c.loopOf("WHERE")})
	}
	require.Equal(t, testLoops, s.ActiveLoops())
}

func TestAPlanSeparatesTwoClients(t *testing.T) {
	h, _, _ := locator(t)
	s := serve(t, h, adaptive)
	clients := gathered(t, s)
	eventually(t, "two loops", func() bool {
		s.balancer.plan.Store(&balance.Plan{Active: 2, Share: 0.5, To: 1})
		clients[0].loopOf("WHERE")
		clients[1].loopOf("WHERE")
		return clients[0].loopOf("WHERE") != clients[1].loopOf("WHERE")
	})
}

func TestALongCommandHoldsUpOnlyItsClient(t *testing.T) {
	h, hanging, resume := locator(t)
	s := serve(t, h, adaptive)
	clients := gathered(t, s)
	finish := sync.OnceFunc(func() { close(resume) })
	defer finish()
	clients[0].send(request("HANG"))
	<-hanging
	for _, c := range clients[1:] {
		c.loopOf("WHERE")
	}
	hung := s.Conn(1).Loop()
	eventually(t, "the stall", func() bool {
		_, now := systemClock()
		return hung.stalled(now)
	})
	if hung.Index() != 0 { // otherwise a stall of the machine has moved the client to the loop that accepts
		for range 2 * testLoops {
			dial(t, s).loopOf("WHERE")
		}
	}
	for _, l := range s.loops {
		before := l.Ticked()
		eventually(t, "a tick", func() bool { return l == hung || l.Ticked() > before })
	}
	finish()
	eventually(t, "the clients are scattered", func() bool { return s.balancer.plan.Load().Scatter })
}

func TestALongCommandCountsDespiteAnInterlude(t *testing.T) {
	h, _, _ := locator(t)
	others := h.onCmd
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		if string(argv[0]) != "SCRIPT" {
			return others(c, argv)
		}
		time.Sleep(300 * time.Millisecond)
		c.Loop().Interlude()
		c.Out.Int(0)
		return true
	}
	s := serve(t, h, adaptive)
	c := gathered(t, s)[0]
	eventually(t, "the clients are scattered", func() bool {
		c.loopOf("SCRIPT")
		return s.balancer.plan.Load().Scatter
	})
}

// slowDisk waits before it writes the replies of a round, as the AOF does under appendfsync always.
type slowDisk struct {
	*toy
	wait atomic.Int64
}

func (d *slowDisk) BeforeWrite(l *Loop) {
	if len(l.dirty) > 0 {
		time.Sleep(time.Duration(d.wait.Load()))
	}
}

func TestAWaitForTheDiskIsNoLongCommand(t *testing.T) {
	h, _, _ := locator(t)
	disk := &slowDisk{toy: h}
	s := serve(t, disk, adaptive)
	eventually(t, "slow rounds without scattering", func() bool {
		disk.wait.Store(0)
		c := gathered(t, s)[0]
		disk.wait.Store(int64(200 * time.Millisecond))
		for range 3 {
			c.loopOf("WHERE")
		}
		return !s.balancer.plan.Load().Scatter && s.balancer.longCommand.Load() == 0
	})
}

func TestIdleLoopsTick(t *testing.T) {
	h, _, _ := locator(t)
	s := serve(t, h, adaptive)
	for range 2 {
		before := s.Progressed()
		eventually(t, "a tick of every loop", func() bool { return s.Progressed() > before })
	}
}

// Each client gets its replies, its pushes and the output of its Do functions once and in order.
func TestMovesKeepTheOrder(t *testing.T) {
	everySocket(t, func(t *testing.T, serve func(Handler, func(*Options)) *Server, dial func(*Server) *client) {
		t.Setenv(shuffleVariable, "1")
		h := newToy()
		s := serve(h, func(o *Options) { o.Loops, o.Brisk = testLoops, false })
		const clients, rounds = 4, 300
		var wg sync.WaitGroup
		var movable atomic.Bool
		for id := range uint64(clients) {
			c := dial(s)
			c.send(request("PING"))
			c.expect("+PONG\r\n")
			conn := s.Conn(id + 1)
			movable.Store(conn.descriptorSocket() != nil)
			wg.Go(func() {
				for i := range rounds {
					text := fmt.Sprintf("%04d", i)
					echo := request("ECHO", text)
					c.send(echo + echo[:i%len(echo)]) // a partial request moves too
					c.expect("$4\r\n" + text + "\r\n")
					conn.Do(func() { conn.Out.Simple("do" + text) })
					conn.Push([]byte("+push" + text + "\r\n"))
					c.expect("+do" + text + "\r\n+push" + text + "\r\n")
					c.send(echo[i%len(echo):])
					c.expect("$4\r\n" + text + "\r\n")
				}
				conn.CloseAsync(ErrClosedByServer)
				c.expectEnd()
			})
		}
		wg.Wait()
		require.Equal(t, movable.Load(), s.Stats.Moved.Load() > 0)
	})
}
