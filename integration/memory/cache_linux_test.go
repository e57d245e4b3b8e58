//go:build memory

package memory_test

import (
	"bufio"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

var (
	scale  = flag.Int("budget.scale", 1, "multiplies the data of the tests of working memory")
	cgroup = flag.String("budget.cgroup", "", "a memory cgroup in which those tests create one for each server")
)

const (
	// outsideBytes allows for what the manual lists as outside the bound: running commands, and strings that change while they are
	// being sent. An overloaded machine collects them late. It does not grow with the data.
	outsideBytes = 32 << 20
	// maxWorkingBytes is the budget of 50 MB, its margin of 4 MB, the client with priority, and three replies on each of four loops, at 1.3 MB a reply.
	maxWorkingBytes = 71 << 20

	// The percentage of the keys that must remain beside slow clients, and beside clients that need no memory of their own.
	keptForSlowClients, keptForSharing = 70, 95
)

// cache is a node that is full of small keys with an expiry time. It evicts only those.
type cache struct {
	*proc.Node
	t      *testing.T
	socket string // a unix socket buffers little, so a slow client's data stays in the server
	maxMB  int
	bound  int   // of the manual, plus outsideBytes
	keys   int64 // when it became full
	kept   int64 // the percentage of keys that must remain
	writer *rawConn
	next   int // of the small keys

	exports int // calls of export

	// In a cluster, the clients under test use the endpoint, and the small keys have a hash tag.
	clients *proc.Node
	tag     string
}

func startCache(t *testing.T, loops int, clustered bool) *cache {
	dir, err := os.MkdirTemp("", "cache") // t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	c := &cache{t: t, socket: filepath.Join(dir, "socket"), maxMB: 200 * *scale}
	c.bound = rss.Bound(c.maxMB<<20) + outsideBytes
	confine := newCgroup(t, c.bound+14<<20)
	directives := []string{"--save", "", "--unixsocket", c.socket, "--event-loops", strconv.Itoa(loops), "--value-compression", "no",
		"--maxmemory", fmt.Sprint(c.maxMB, "mb"), "--maxmemory-policy", "volatile-ttl"}
	if clustered {
		cluster := proc.NewCluster(t, "--save", "")
		c.clients, c.tag = proc.NewNodeAt(t, proc.FreePort(t)), "{b}"
		c.Node = cluster.NewNode(append(directives, "--cluster-endpoint-port", strconv.Itoa(c.clients.Port))...).Start()
		cluster.StartNodes(2)
		cluster.Create(0)
		cluster.AwaitReady()
	} else {
		c.Node = proc.NewNode(t, directives...).Start()
		c.clients = c.Node
	}
	confine(c.PID())
	c.writer = c.dial()
	return c
}

// newCgroup returns a function that limits the memory of a process, if -budget.cgroup is set.
func newCgroup(t *testing.T, bytes int) func(pid int) {
	if *cgroup == "" {
		return func(int) {}
	}
	dir, err := os.MkdirTemp(*cgroup, "sextant")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.Remove(dir) })
	limit := filepath.Join(dir, "memory.max")
	if _, err := os.Stat(limit); err != nil {
		limit = filepath.Join(dir, "memory.limit_in_bytes")
	}
	return func(pid int) {
		require.NoError(t, os.WriteFile(limit, []byte(strconv.Itoa(bytes)), 0))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0))
	}
}

func (c *cache) dial() *rawConn {
	conn, err := net.Dial("unix", c.socket)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return &rawConn{t: c.t, conn: conn}
}

// dialClient returns a connection of a client under test. Small segments and a small window keep the kernel from buffering a
// megabyte for the endpoint.
func (c *cache) dialClient() *rawConn {
	if c.clients == c.Node {
		return c.dial()
	}
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460)
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10)
		})
	}}
	conn, err := dialer.Dial("tcp", c.clients.Addr())
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return &rawConn{t: c.t, conn: conn}
}

// write adds small keys. Their long names make notifications and the changes ahead of KEYS large.
func (c *cache) write(keys int) {
	for range keys {
		c.next++
		c.writer.unsent = resp.AppendCommandStrings(c.writer.unsent, "SET", strconv.Itoa(10+c.next%50)+strconv.Itoa(1e8+c.next)+c.tag+filler[:300], filler[:700], "EX", "100000")
	}
	c.writer.do()
}

func (c *cache) number(section, field string) int {
	n, err := strconv.Atoi(proc.Field(c.Must("INFO", section), field))
	require.NoError(c.t, err, field)
	return n
}

func (c *cache) fill() {
	for before := c.number("stats", "evicted_keys"); c.number("stats", "evicted_keys") == before; {
		c.write(2000)
	}
	c.keys = c.MustReply("DBSIZE").Int
}

// writeUntil writes until done, and requires that the cache keeps its keys and its bound.
func (c *cache) writeUntil(what string, keys int, done func() bool) {
	c.t.Helper()
	for last, deadline := false, time.Now().Add(time.Duration(*scale)*proc.Patience); !last; {
		require.True(c.t, time.Now().Before(deadline), "%s: timeout", what)
		last = done()
		c.write(keys)
		require.GreaterOrEqual(c.t, c.MustReply("DBSIZE").Int, c.keys*c.kept/100, "%s: keys", what)
		require.LessOrEqual(c.t, rss.Peak(c.Node), c.bound, "%s: memory", what)
		require.LessOrEqual(c.t, c.number("memory", "mem_working"), maxWorkingBytes**scale, "%s: working memory", what)
		if !last {
			time.Sleep(2 * time.Millisecond) // limits the load
		}
	}
}

// many clients with a megabyte each exceed maxWorkingBytes after occupy. Without it, that takes three times as many.
const many = 24

// export returns a read of more than a megabyte. Each has another length, so that the endpoint cannot share the replies.
func (c *cache) export() string {
	c.exports++
	return fmt.Sprint("GETRANGE string ", c.exports%10_000, " -1")
}

// occupy has stalled clients take nearly all of the budget until the test ends, so that a small crowd exhausts it.
func (c *cache) occupy() {
	for c.number("memory", "mem_working") < 48<<20**scale {
		conn := c.dialClient().do("CLIENT NO-EVICT ON").send(c.export()).conn
		_, err := conn.Read(make([]byte, 1))
		require.NoError(c.t, err)
	}
}

// crowd has several clients send a request. They read nothing until the server has answered or delayed them all. Then some
// leave, and the others must get their replies.
func (c *cache) crowd(what string, clients int, request []byte, replies int) {
	c.t.Helper()
	c.crowdOn(c.dialClient, what, slices.Repeat([][]byte{request}, clients), replies)
}

// crowdOn is crowd with one request for each client.
func (c *cache) crowdOn(dial func() *rawConn, what string, requests [][]byte, replies int) {
	c.t.Helper()
	const staying = 3
	clients := len(requests)
	var answered atomic.Int64
	read, results := make(chan struct{}), make(chan error, staying)
	conns, evicted := make([]net.Conn, clients), c.number("stats", "evicted_clients")
	for i := range conns {
		conns[i] = dial().conn
		go func() {
			in := bufio.NewReader(conns[i])
			_, err := conns[i].Write(requests[i])
			_, _ = in.Peek(1)
			answered.Add(1)
			if i < clients-staying {
				return
			}
			<-read
			if err == nil {
				err = readReplies(in, replies)
			}
			results <- err
		}()
	}
	c.writeUntil(what, 20, func() bool { return int(answered.Load())+c.number("memory", "mem_working_waiters") >= clients })
	closeAll(conns[:clients-staying])
	close(read)
	c.writeUntil(what, 20, func() bool { return len(results) == staying })
	for range staying {
		// On an overloaded machine, this test itself can be the stalled client.
		if err := <-results; err != nil {
			evicted++
			require.GreaterOrEqual(c.t, c.number("stats", "evicted_clients"), evicted, "%s: %v", what, err)
		}
	}
	closeAll(conns)
}

func closeAll(conns []net.Conn) {
	for _, conn := range conns {
		_ = conn.Close()
	}
}

func encode(commands ...string) (request []byte) {
	for _, command := range commands {
		request = resp.AppendCommandStrings(request, strings.Fields(command)...)
	}
	return request
}
