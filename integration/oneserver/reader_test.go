//go:build integration

package oneserver

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// readerKeys is the number of keys "k:N" that a readerCluster has. Each has the value N.
const readerKeys = 300

// reportDelay is ample time for a replica's state to reach an entry node. Each node takes one tick of 100 ms.
const reportDelay = 500 * time.Millisecond

// readerCluster is a cluster whose nodes have a reader port.
type readerCluster struct {
	*cluster
	readers map[*proc.Node]*proc.Node
}

func newReaderCluster(t testing.TB, directives ...string) *readerCluster {
	directives = append([]string{"--save", "", "--repl-diskless-sync-delay", "0"}, directives...)
	return &readerCluster{&cluster{proc.NewCluster(t, directives...), map[*proc.Node]*proc.Node{}}, map[*proc.Node]*proc.Node{}}
}

func (c *readerCluster) newNode(directives ...string) *proc.Node {
	ports := proc.FreePorts(c.T, 2)
	n := c.NewNode(append(directives, "--cluster-endpoint-port", strconv.Itoa(ports[0]), "--cluster-endpoint-reader-port", strconv.Itoa(ports[1]))...)
	c.endpoints[n], c.readers[n] = proc.NewNodeAt(c.T, ports[0]), proc.NewNodeAt(c.T, ports[1])
	return n
}

// form gives the first nodes equal shares of the slots, makes the others their replicas in turn, and writes the keys.
func (c *readerCluster) form(shards int) {
	port := c.Nodes[0].MustReply("CONFIG", "GET", "cluster-announce-port").Texts()[1] // that of a proc.Network
	if port == "0" {
		port = strconv.Itoa(c.Nodes[0].Port)
	}
	for i, n := range c.Nodes {
		if i < shards {
			n.Must("CLUSTER", "ADDSLOTSRANGE", i*16384/shards, (i+1)*16384/shards-1)
		}
		if i > 0 {
			n.Must("CLUSTER", "MEET", c.Nodes[0].Host, port)
		}
	}
	c.AwaitAll("the nodes have met", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && !slices.ContainsFunc(c.Nodes, func(other *proc.Node) bool { return n.View(other).ID == "" })
	})
	for i, n := range c.Nodes[shards:] {
		n.MustRetry("CLUSTER", "REPLICATE", c.Nodes[i%shards].ID)
		n.AwaitInfo("master_link_status", "up")
	}
	clustertest.AwaitSettled(c.Cluster)
	c.AwaitReady()
	// A replica is briefly not ready when the first voters take office. An entry node may act on that report after a successful read.
	time.Sleep(reportDelay)
	pairs := []string{"MSET"}
	for i := range readerKeys {
		pairs = append(pairs, fmt.Sprint("k:", i), strconv.Itoa(i))
	}
	c.at(0).Must(pairs)
	for i, n := range c.Nodes[shards:] {
		n.AwaitCaughtUp(c.Nodes[i%shards])
	}
}

// served counts the reads of a node's reader port by the copy that served them.
type served struct{ local, replica, primary int }

// servedBy returns the reads that the reader port of n has counted during f.
func servedBy(n *proc.Node, f func()) served {
	count := func() served {
		info := n.Must("INFO", "endpoint")
		number := func(kind string) int {
			value, err := strconv.Atoi(proc.Field(info, "endpoint_reader_"+kind+"_reads"))
			require.NoError(n.T, err)
			return value
		}
		return served{number("local"), number("replica"), number("primary")}
	}
	before := count()
	f()
	after := count()
	return served{after.local - before.local, after.replica - before.replica, after.primary - before.primary}
}

// awaitServed waits until a new connection's command is served as expected.
func (c *readerCluster) awaitServed(n *proc.Node, want served, args ...any) {
	c.T.Helper()
	c.Await(fmt.Sprintf("%v is served as %+v", args, want), func() bool { return servedBy(n, func() { c.readers[n].Must(args...) }) == want })
}

// With two shards, the first owns k:2 and k:3, and the second k:0 and k:1.
func TestReaderPort(t *testing.T) {
	t.Parallel()
	c := newReaderCluster(t)
	for _, zone := range []string{"a", "b", "b", "c", "c"} {
		c.newNode("--availability-zone", zone).Start()
	}
	c.form(2) // nodes 2 and 4 replicate node 0, and node 3 replicates node 1
	primary, replica := c.Nodes[0], c.Nodes[4]
	c.awaitServed(replica, served{local: 1, replica: 1}, "MGET", "k:2", "k:0")

	t.Run("choice of copy", func(t *testing.T) {
		c.awaitServed(primary, served{local: 1}, "GET", "k:2")
		c.awaitServed(primary, served{replica: 1}, "GET", "k:0")
		c.awaitServed(c.Nodes[2], served{primary: 1}, "GET", "k:0") // the primary is in its zone
		c.Await("the replica in the zone is fit", func() bool {
			c.readers[c.Nodes[3]].Must("EXISTS", "k:2")
			return strings.Contains(replica.Must("INFO", "commandstats"), "cmdstat_exists")
		})
		for range 4 {
			c.awaitServed(c.Nodes[3], served{replica: 1}, "STRLEN", "k:2")
		}
		assert.Contains(t, replica.Must("INFO", "commandstats"), "cmdstat_strlen", "the replica in the zone")
		assert.NotContains(t, c.Nodes[2].Must("INFO", "commandstats"), "cmdstat_strlen")
	})

	t.Run("several keys and pipelines", func(t *testing.T) {
		var pipeline [][]string
		var want []string
		for i := range 250 {
			a, b := fmt.Sprint("k:", i), fmt.Sprint("k:", i+7)
			pipeline = append(pipeline, []string{"GET", a}, []string{"MGET", a, "none", b}, []string{"EXISTS", a, b, "none"})
			want = append(want, strconv.Itoa(i), fmt.Sprintf("[%d (nil) %d]", i, i+7), "2")
		}
		var got []string
		reads := servedBy(replica, func() {
			for _, reply := range c.readers[replica].Send(pipeline...) {
				got = append(got, proc.Text(reply))
			}
		})
		assert.Equal(t, want, got)
		assert.Zero(t, reads.primary)
	})

	t.Run("writes", func(t *testing.T) {
		const set = "return redis.call('SET', KEYS[1], 'x')"
		c.at(0).Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('set', function(k) return redis.call('SET', k[1], 'x') end)\n"+
			"redis.register_function{function_name='get', callback=function(k) return redis.call('GET', k[1]) end, flags={'no-writes'}}")
		for _, n := range []*proc.Node{primary, replica} {
			r := c.readers[n]
			r.AwaitReply("0", "FCALL", "get", 1, "k:0")
			r.AwaitReply("2", "FCALL_RO", "get", 1, "k:2")
			for _, line := range []string{
				"SET k:2 x", "MSET k:2 x k:0 x", "FLUSHALL", "BLPOP list 0", "CONFIG SET maxmemory 1", "ACL SETUSER u", "FUNCTION FLUSH", "SCRIPT FLUSH",
				"BGSAVE", "CLIENT PAUSE 1", "CLIENT KILL ID 1", "SLOWLOG RESET", "CONFIG RESETSTAT", "KEYGROUP ADD g k:", "SHAREDSTATE RELEASE user u",
				"FT.CREATE i SCHEMA f TEXT", "FCALL set 1 k:2", "FCALL set 1 k:0", "ACL LOG RESET",
			} {
				assert.Regexp(t, "^-READONLY ", r.Do(strings.Fields(line)), line)
			}
			for _, call := range [][]any{
				{"EVAL", set, 1, "k:2"}, {"EVAL", set, 1, "k:0"}, {"EVAL", set, 2, "k:2", "k:0"}, {"EVAL", "#!lua\n" + set, 1, "k:2"},
				{"EVAL", "return redis.call('DEL', 'k:0')", 0}, {"EVALSHA", r.Must("SCRIPT", "LOAD", set), 1, "k:2"},
			} {
				assert.Regexp(t, "^-READONLY ", r.Do(call...), call)
			}
			assert.Regexp(t, "^READONLY ", r.Do("EVAL", "return redis.pcall('DEL', KEYS[1]).err", 1, "k:2"))
			assert.Regexp(t, "^-ERR Write", c.endpoints[n].Do("EVAL_RO", set, 2, "k:2", "k:0"))
			replies := r.Send([]string{"MULTI"}, []string{"SET", "k:2", "x"}, []string{"EXEC"})
			assert.Equal(t, "-"+string(resp.ErrReadOnly), proc.Text(replies[1]))
			assert.Contains(t, proc.Text(replies[2]), "EXECABORT")
			for _, other := range []string{"k:2", "k:0"} {
				replies = r.Send([]string{"MULTI"}, []string{"GET", other}, []string{"EVAL", set, "1", "k:2"}, []string{"EXEC"})
				assert.Regexp(t, `^\[\d -READONLY `, proc.Text(replies[3]), other)
			}
		}
		assert.Equal(t, "[0 2]", c.at(0).Do("MGET", "k:0", "k:2"))
	})

	t.Run("scripts that change a node", func(t *testing.T) {
		call := func(words ...string) []string {
			return append([]string{"EVAL", "return redis.call(unpack(ARGV))", "1", "k:2"}, words...)
		}
		for _, change := range [][]string{call("CLUSTER", "SAVECONFIG"), call("SLOWLOG", "RESET")} {
			for _, requests := range [][][]string{
				{change},
				{{"WATCH", "k:2"}, {"GET", "k:2"}, change},
				{{"WATCH", "k:2"}, {"MULTI"}, change, {"EXEC"}},
				{{"MULTI"}, change, {"PING"}, {"EXEC"}},
				{{"MULTI"}, change, {"GET", "k:0"}, {"EXEC"}},
			} {
				for _, n := range []*proc.Node{primary, replica} {
					replies := c.readers[n].Send(requests...)
					assert.Regexp(t, `^\[?-READONLY `, proc.Text(replies[len(replies)-1]), requests)
				}
			}
			change[0] = "EVAL_RO"
			assert.Equal(t, "OK", c.endpoints[replica].Do(change), "the endpoint shares links with the reader port")
		}
		assert.Equal(t, primary.ID, c.readers[primary].Do(call("CLUSTER", "MYID")))
		assert.NotRegexp(t, "^-", c.readers[primary].Do(call("SLOWLOG", "LEN")))
	})

	t.Run("scripts and other reads", func(t *testing.T) {
		const get = "return redis.call('GET', KEYS[1])"
		r := c.readers[replica]
		assert.Equal(t, served{local: 2, replica: 2}, servedBy(replica, func() {
			assert.Equal(t, "2", r.Do("EVAL", get, 1, "k:2"))
			assert.Equal(t, "2", r.Do("EVALSHA", r.Must("SCRIPT", "LOAD", get), 1, "k:2"))
			assert.Equal(t, "0", r.Do("EVAL_RO", get, 1, "k:0"))
			assert.Equal(t, "0", r.Do("EVAL", "return redis.call('GET', 'k:0')", 0))
		}))
		assert.Equal(t, "2", r.Do("EVAL", get, 2, "k:2", "k:0"))
		assert.Equal(t, strconv.Itoa(readerKeys), r.Do("DBSIZE"))
		assert.Equal(t, "[k:17]", r.Do("KEYS", "k:17"))
		for _, line := range []string{
			"SCAN 0", "XREAD BLOCK 1 STREAMS s $", "PUBLISH c m", "PUBSUB CHANNELS", "FT._LIST", "COMMAND COUNT", "CLIENT SETNAME a", "CLIENT LIST",
			"CONFIG GET maxmemory", "SELECT 0", "OBJECT HELP", "MEMORY USAGE k:2", "KEYGROUP LIST", "ACL WHOAMI", "ACL LOG", "TIME", "RESET",
		} {
			assert.NotRegexp(t, "^-", r.Do(strings.Fields(line)), line)
		}
	})

	t.Run("scans with a pool of connections", func(t *testing.T) {
		const fill = "for i = 1, 1000 do redis.call('HSET', KEYS[1], i, 0) redis.call('SADD', KEYS[2], 'm' .. i) redis.call('ZADD', KEYS[3], 0, i) end"
		c.at(0).Must("EVAL", fill, 3, "{k:2}HSCAN", "{k:2}SSCAN", "{k:2}ZSCAN")
		defer c.at(0).Must("DEL", "{k:2}HSCAN", "{k:2}SSCAN", "{k:2}ZSCAN")
		for _, scan := range []string{"HSCAN", "SSCAN", "ZSCAN"} {
			members := map[string]bool{}
			for calls, cursor := 0, "0"; calls == 0 || cursor != "0"; calls++ {
				require.Less(t, calls, 50, scan)
				page := c.readers[c.Nodes[calls%len(c.Nodes)]].MustReply(scan, "{k:2}"+scan, cursor, "COUNT", 100)
				cursor = page.Elems[0].Text()
				for _, member := range page.Elems[1].Texts() {
					members[member] = true
				}
			}
			delete(members, "0") // a value or a score
			assert.Len(t, members, 1000, scan)
		}
	})

	t.Run("tracking and WATCH", func(t *testing.T) {
		for _, first := range [][]string{{"CLIENT", "TRACKING", "ON"}, {"WATCH", "k:2"}} {
			reads := servedBy(replica, func() {
				replies := c.readers[replica].Send([]string{"HELLO", "3"}, first, []string{"GET", "k:2"}, []string{"GET", "k:0"}, []string{"MGET", "k:2", "k:0"})
				assert.Equal(t, "[2 0]", proc.Text(replies[4]))
			})
			assert.Equal(t, served{primary: reads.primary}, reads, first)
			assert.GreaterOrEqual(t, reads.primary, 2, first)
		}
	})

	t.Run("tracking with OPTIN", func(t *testing.T) {
		conn := c.readers[replica].Dial()
		ask(t, conn, "HELLO", 3)
		require.Equal(t, "OK", ask(t, conn, "CLIENT", "TRACKING", "ON", "OPTIN"))
		send := func(requests string) (last string) {
			_, err := conn.Conn().Write(encode(requests))
			require.NoError(t, err)
			for range strings.Count(requests, ";") + 1 {
				reply, err := conn.Receive()
				require.NoError(t, err)
				last = proc.Text(reply)
			}
			return last
		}
		const plain = "GET k:2;GET k:0;MULTI;GET k:3;EXEC;MGET k:2 k:0"
		assert.Equal(t, served{local: 3, replica: 2}, servedBy(replica, func() { assert.Equal(t, "[2 0]", send(plain)) }))
		for tracked, key := range map[string]string{"GET k:2": "k:2", "MULTI;PTTL k:0;GET k:0;EXEC": "k:0"} {
			assert.Equal(t, served{local: 3, replica: 2, primary: 1}, servedBy(replica, func() { send("CLIENT CACHING YES;" + tracked + ";" + plain) }))
			c.at(0).Must("SET", key, key[len("k:"):])
			push, err := conn.Receive()
			require.NoError(t, err)
			assert.Equal(t, "[invalidate ["+key+"]]", proc.Text(push))
		}
	})

	t.Run("role", func(t *testing.T) {
		for _, n := range []*proc.Node{primary, replica} {
			r, port := c.readers[n], strconv.Itoa(c.endpoints[n].Port)
			for field, want := range map[string]string{
				"role": "slave", "master_link_status": "up", "master_port": port, "redis_mode": "standalone", "connected_slaves": "0", "slave0": "",
			} {
				assert.Equal(t, want, proc.Field(r.Must("INFO"), field), field)
			}
			assert.Regexp(t, `^\[slave 127.0.0.1 `+port+` connected \d+\]$`, r.Do("ROLE"))
			assert.Contains(t, r.Do("HELLO"), "mode standalone role replica")
			assert.Equal(t, "master", proc.Field(c.endpoints[n].Must("INFO", "replication"), "role"))
		}
		assert.Contains(t, replica.Do("GET", "k:2"), "MOVED")
	})

	t.Run("one server", func(t *testing.T) { testEntryNodesDescribeOneServer(t, c) })

	t.Run("permissions", func(t *testing.T) {
		const get = "return redis.call('GET', KEYS[1])"
		c.at(0).Must("ACL", "SETUSER", "app", "on", ">secret", "~k:[02]", "+get", "+eval", "+multi", "+exec")
		c.AwaitAll("the user has arrived", func(n *proc.Node) bool { return strings.Contains(n.Do("ACL", "USERS"), "app") })
		var got []string
		for _, reply := range c.readers[replica].Send([]string{"AUTH", "app", "secret"},
			[]string{"GET", "k:0"}, []string{"EVAL", get, "1", "k:0"}, []string{"EVAL", get, "2", "k:0", "k:2"},
			[]string{"GET", "k:3"}, []string{"EVAL_RO", get, "1", "k:0"}, []string{"SET", "k:0", "x"},
			[]string{"MULTI"}, []string{"EVAL", get, "1", "k:0"}, []string{"GET", "k:2"}, []string{"EXEC"}) {
			got = append(got, proc.Text(reply))
		}
		assert.Regexp(t, `^OK;0;0;0;(-NOPERM[^;]*;){3}OK;QUEUED;QUEUED;\[0 2\]$`, strings.Join(got, ";"))
	})
}

func TestReaderPortInStrictModeOverTLS(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	files, port := authority.Files(t.TempDir(), "node"), proc.FreePort(t)
	c := newReaderCluster(t, "--cluster-consistency", "strict", "--appendonly", "yes")
	c.newNode().Start()
	c.newNode().Start()
	replica := c.newNode("--cluster-endpoint-reader-tls-port", strconv.Itoa(port),
		"--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA).Start()
	c.form(1)
	for _, setting := range []string{"stale", "no"} {
		want := map[string]served{"stale": {local: 1}, "no": {primary: 1}}[setting]
		c.at(0).Must("CONFIG", "SET", "cluster-strict-replica-reads", setting)
		c.awaitServed(replica, want, "MGET", "k:0", "k:1")
	}
	replies := proc.Send(fmt.Sprint("127.0.0.1:", port), client.Options{TLS: authority.Config("node")}, []string{"GET", "k:1"}, []string{"DEL", "k:1"})
	assert.Equal(t, "1", proc.Text(replies[0]))
	assert.Equal(t, "-"+string(resp.ErrReadOnly), proc.Text(replies[1]))
}
