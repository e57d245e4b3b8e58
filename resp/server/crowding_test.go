package server

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/internal/budget"
)

type budgetedToy struct {
	*toy
	budget *budget.Budget
}

func (h budgetedToy) Budget() *budget.Budget { return h.budget }

// behindScripts is the Context of a connection whose requests wait for scripts.
type behindScripts struct{}

func (behindScripts) StillWaits() bool    { return false }
func (behindScripts) AllStillWait() bool  { return false }
func (behindScripts) AwaitsScripts() bool { return true }

func TestACrowdedLoopLeavesPipelinesInTheirSockets(t *testing.T) {
	const maxMemory, clients, pipeline = 1 << 30, 100, 30
	for name, free := range map[string]int64{"full": 0, "with room": maxMemory, "scripts": 0} {
		t.Run(name, func(t *testing.T) {
			everySocket(t, func(t *testing.T, serve func(Handler, func(*Options)) *Server, dial func(*Server) *client) {
				var release atomic.Bool
				var echoes atomic.Int64
				none := func() int64 { return 0 }
				h := budgetedToy{newToy(), budget.New(budget.Inputs{
					MaxMemory: func() int64 { return maxMemory }, Used: func() int64 { return maxMemory - free }, Retained: none, Queries: none,
				})}
				h.onCmd = func(c *Conn, argv [][]byte) bool {
					if string(argv[0]) == "ECHO" {
						echoes.Add(1)
					}
					waits := string(argv[0]) == "SET" && !release.Load()
					if name == "scripts" {
						c.Context = behindScripts{}
					}
					if waits {
						c.YieldUntilWoken()
					}
					return waits
				}
				s := serve(h, func(o *Options) { o.Loops = 1 })
				var writers []*client
				for range clients {
					c := dial(s)
					c.send(strings.Repeat(request("SET", "k", strings.Repeat("x", 1000)), pipeline))
					writers = append(writers, c)
				}
				other := dial(s)
				for range 10 {
					other.send("PING\r\n")
					other.expect("+PONG\r\n")
				}
				var input int64
				for _, c := range s.Conns() {
					input += c.Numbers().Qbuf
				}
				if name == "full" {
					require.Less(t, input, int64(3*minCrowdBytes))
				} else {
					other.send(request("GET", strings.Repeat("x", 2*batchReadSize)))
					other.expect("$-1\r\n")
				}
				leaving := dial(s)
				if conn, ok := leaving.Conn.(*net.TCPConn); ok {
					leaving.send("PING\r\nSET k v\r\n" + strings.Repeat("ECHO x\r\n", 1000))
					leaving.expect("+PONG\r\n")
					require.NoError(t, errors.Join(conn.SetLinger(0), conn.Close()))
					defer eventually(t, "the whole pipeline of a client that has left", func() bool { return echoes.Load() == 1000 })
				}
				release.Store(true)
				for _, c := range writers {
					c.expect(strings.Repeat("+OK\r\n", pipeline))
				}
			})
		})
	}
}
