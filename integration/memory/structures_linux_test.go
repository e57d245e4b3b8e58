//go:build memory

package memory_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// A structure is something beside keys and values that clients can make a node hold.
type structure struct {
	name  string
	field string // of INFO; it must show the growth
	// grow adds roughly half a megabyte.
	grow func(n *node, step int)
}

var luaBranches = strings.Repeat("if redis.call('get', KEYS[1]) == 'a' then return 1 end\n", 20)

var structures = []structure{
	{"tracked keys", "mem_tracking_table", func(n *node, step int) {
		c := n.dial().do("HELLO 3", "CLIENT TRACKING ON")
		for i := range 10 {
			c.do("MGET " + words("user:%d:%d", step*10+i, 1000))
		}
	}},
	{"readers of tracked keys", "mem_tracking_table", func(n *node, _ int) {
		for range 8 {
			n.dial().do("HELLO 3", "CLIENT TRACKING ON", "MGET "+words("user:%d:%d", 0, 4000))
		}
	}},
	{"tracked prefixes", "mem_clients_normal", func(n *node, step int) {
		n.dial().do("HELLO 3", "CLIENT TRACKING ON BCAST "+words("PREFIX user:%d:%d:", step, 1000))
	}},
	{"loaded scripts", "used_memory_scripts_eval", func(n *node, step int) {
		n.pipelined(100, func(i int) []any { return []any{"SCRIPT", "LOAD", fmt.Sprint(luaBranches, "return ", step*100+i)} })
	}},
	{"scripts in use", "used_memory_scripts_eval", func(n *node, step int) {
		for i := range 30 {
			script := redis.NewScript(fmt.Sprint(luaBranches, "return ", step*100+i))
			require.NoError(n.t, script.Load(n.t.Context(), n.c).Err())
			require.NoError(n.t, script.EvalSha(n.t.Context(), n.c, []string{"k"}).Err())
		}
	}},
	{"large EVAL scripts", "used_memory_scripts_eval", func(n *node, step int) {
		n.pipelined(4, func(i int) []any { return []any{"EVAL", fmt.Sprint("return ", step*4+i, " --", filler[:200<<10]), 0} })
	}},
	{"functions", "used_memory_functions", func(n *node, step int) {
		n.pipelined(12, func(i int) []any {
			return []any{"FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%[1]d\nredis.register_function('f%[1]d', function(KEYS) %s return 0 end)", step*12+i, luaBranches)}
		})
		n.pipelined(12, func(i int) []any { return []any{"FCALL", fmt.Sprint("f", step*12+i), 1, "k"} })
	}},
	{"blocked clients", "mem_clients_blocked", func(n *node, step int) {
		n.dial().send("BLPOP " + words("list:%d:%d", step, 1000) + " 0")
		n.dial().send("XREAD BLOCK 0 STREAMS " + words("stream:%d:%d", step, 1000) + strings.Repeat(" 5", 1000))
		n.await("blocked_clients", 2*(step+1))
	}},
	{"pending entries", "mem_stream_pending", func(n *node, step int) {
		key, c := fmt.Sprint("stream:", step/4), n.dial()
		c.send("MULTI", "XGROUP CREATE "+key+" a $ MKSTREAM", "XGROUP CREATE "+key+" b $")
		for range 2500 {
			c.buffer("XADD " + key + " * f v")
		}
		c.do("XREADGROUP GROUP a c STREAMS "+key+" >", "XREADGROUP GROUP b c STREAMS "+key+" >", "EXEC")
	}},
	{"watched keys", "mem_clients_normal", func(n *node, step int) { n.dial().do("WATCH " + words("key:%d:%d", step, 1500)) }},
	{"transactions", "mem_clients_normal", func(n *node, step int) {
		c := n.dial()
		c.buffer("MULTI")
		for i := range 3000 {
			c.buffer(fmt.Sprintf("SET key:%d:%d v", step, i))
		}
		c.send().skip("+QUEUED\r\n", 3000)
	}},
	{"channels", "pubsub_subscription_bytes", func(n *node, step int) { n.dial().do("SUBSCRIBE " + words("news:%d:%d", step, 2000)) }},
	{"patterns", "pubsub_subscription_bytes", func(n *node, step int) { n.dial().do("PSUBSCRIBE " + words("news:%d:%d:*", step, 1200)) }},
	{"client names", "mem_clients_normal", func(n *node, _ int) {
		n.dial().do("CLIENT SETNAME "+filler[:250<<10], "CLIENT SETINFO LIB-NAME "+filler[:250<<10])
	}},
	{"ACL users", "mem_acl_users", func(n *node, step int) {
		n.pipelined(400, func(i int) []any {
			return []any{"ACL", "SETUSER", step*400 + i, "on", ">secret", "~" + filler[:500], "+get"}
		})
	}},
	{"ACL log", "mem_logs", func(n *node, step int) {
		n.dial().do("CONFIG SET acllog-max-len 100000", "ACL SETUSER reader on nopass +get +ping", "AUTH reader x",
			fmt.Sprint("GET a", step, filler[:250<<10]), fmt.Sprint("GET b", step, filler[:250<<10]))
	}},
	{"slow log", "mem_logs", func(n *node, step int) {
		c := n.dial().do("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 1000000")
		for range 150 {
			c.buffer("EXISTS " + words(filler[:100]+"%d:%d", step, 25))
		}
		c.do("CONFIG SET slowlog-log-slower-than -1")
	}},
	{"small values of many sizes", "used_memory_dataset", func(n *node, step int) {
		c := n.dial()
		for i := range 4000 {
			c.buffer(fmt.Sprintf("SET small:%d:%d %s", step, i, hex.EncodeToString([]byte(text(360)))[:1+n.rand.IntN(720)]))
		}
		c.do()
	}},
	{"reply buffers", "used_memory", func(n *node, _ int) {
		require.NoError(n.t, n.c.Set(n.t.Context(), "large", filler[:400<<10], 0).Err())
		for size := 30; size < 400; size *= 2 {
			n.dial().do(fmt.Sprint("GETRANGE large 0 ", size<<10))
		}
	}},
}

// Each structure grows on a full cache, and data then replaces it as far as the clients have released it.
func TestEveryStructureStaysWithinTheBound(t *testing.T) {
	proc.SkipIfShort(t, "writes hundreds of megabytes")
	maxMB, steps := 64, 32
	if soak.Enabled() {
		maxMB, steps = 400, 400
	}
	loopCounts := []string{"1", "4", "16"}
	for row, s := range structures {
		for column, loops := range loopCounts {
			if !sample.Includes(row, column, len(loopCounts)) {
				continue
			}
			t.Run(s.name+"/"+loops, func(t *testing.T) {
				t.Parallel()
				p, c := serve(t, t.TempDir(), maxMB, "--event-loops", loops, "--maxmemory-policy", "allkeys-lru")
				n := &node{t: t, c: c, rand: rand.New(rand.NewPCG(1, 2))}
				n.fill(maxMB)
				for step := range steps {
					s.grow(n, step)
				}
				require.Greater(t, n.info(s.field), steps<<20/20, s.field)
				n.closeAll()
				n.fill(maxMB)
				requireBound(t, p, maxMB)
			})
		}
	}
}

// words returns count words made from a format that takes the step and the word's number.
func words(format string, step, count int) string {
	all := make([]string, count)
	for i := range all {
		all[i] = fmt.Sprintf(format, step, i)
	}
	return strings.Join(all, " ")
}

// node is a server under test and the connections that hold its structures.
type node struct {
	t     *testing.T
	c     *redis.Client
	rand  *rand.Rand
	conns []*rawConn
}

func (n *node) fill(megabytes int) {
	for range megabytes {
		writeMegabyte(n.t, n.c, n.rand, stringsBetween(10_000, 10_000))
	}
}

func (n *node) pipelined(count int, command func(i int) []any) {
	pipe := n.c.Pipeline()
	for i := range count {
		pipe.Do(n.t.Context(), command(i)...)
	}
	_, err := pipe.Exec(n.t.Context())
	require.NoError(n.t, err)
}

func (n *node) info(field string) int {
	value, err := strconv.Atoi(proc.Field(n.c.Info(n.t.Context()).Val(), field))
	require.NoError(n.t, err, field)
	return value
}

func (n *node) await(field string, want int) {
	proc.Await(n.t, field, func() bool { return n.info(field) == want })
}

func (n *node) dial() *rawConn {
	conn, err := net.Dial("tcp", n.c.Options().Addr)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { _ = conn.Close() })
	n.conns = append(n.conns, &rawConn{t: n.t, conn: conn})
	return n.conns[len(n.conns)-1]
}

func (n *node) closeAll() {
	for _, c := range n.conns {
		require.NoError(n.t, c.conn.Close())
	}
}

// rawConn can stay blocked, subscribed or in a transaction, and ignores what it receives.
type rawConn struct {
	t      *testing.T
	conn   net.Conn
	unsent []byte
}

func (c *rawConn) buffer(command string) {
	c.unsent = resp.AppendCommandStrings(c.unsent, strings.Fields(command)...)
}

func (c *rawConn) send(commands ...string) *rawConn {
	for _, command := range commands {
		c.buffer(command)
	}
	require.NoError(c.t, c.conn.SetDeadline(time.Now().Add(proc.Patience)))
	_, err := c.conn.Write(c.unsent)
	require.NoError(c.t, err)
	c.unsent = nil
	return c
}

// do returns when the server has executed the commands.
func (c *rawConn) do(commands ...string) *rawConn {
	c.send(append(commands, "PING end-of-batch")...).skip("end-of-batch", 1)
	return c
}

// skip reads until text has occurred count times.
func (c *rawConn) skip(text string, count int) {
	buf := make([]byte, 64<<10)
	for kept := 0; count > 0; {
		n, err := c.conn.Read(buf[kept:])
		require.NoError(c.t, err)
		got := buf[:kept+n]
		require.NotContains(c.t, string(got), "-OOM")
		count -= bytes.Count(got, []byte(text))
		kept = copy(buf, got[max(0, len(got)-len(text)+1):])
	}
}
