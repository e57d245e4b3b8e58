//go:build integration

package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// With three shards, the tags {b}, {c} and {a} belong to the first, second and third.

// endpointCluster is a cluster in which every node has an endpoint.
type endpointCluster struct {
	*proc.Cluster
	t     *testing.T
	ports map[*proc.Node]string
}

func newForwarding(t *testing.T, nodes, replicas int, directives ...string) *endpointCluster {
	f := &endpointCluster{t: t, ports: map[*proc.Node]string{}}
	f.Cluster = proc.NewCluster(t, append([]string{"--save", "", "--cluster-databases", "2"}, directives...)...)
	for range nodes {
		f.add()
	}
	f.Create(replicas)
	f.AwaitReady()
	return f
}

func (f *endpointCluster) add() *proc.Node {
	port := strconv.Itoa(proc.FreePort(f.t))
	n := f.NewNode("--cluster-endpoint-port", port).Start()
	f.ports[n] = port
	return n
}

// plainClient is a client that knows nothing about clusters.
type plainClient struct {
	*client.Client
	t *testing.T
}

func (f *endpointCluster) addr(n *proc.Node) string { return net.JoinHostPort(n.Host, f.ports[n]) }

func (f *endpointCluster) dial(n *proc.Node) plainClient {
	return dialPlain(f.t, f.addr(n), client.Options{})
}

func dialPlain(t *testing.T, addr string, o client.Options) plainClient {
	o.Timeout, o.IOTimeout = proc.Patience, proc.Patience
	c, err := client.Dial(context.Background(), addr, o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return plainClient{c, t}
}

func (c plainClient) send(lines ...string) {
	for _, line := range lines {
		argv, _ := resp.SplitArgs([]byte(line), nil)
		var words []string
		for _, word := range argv {
			words = append(words, string(word))
		}
		require.NoError(c.t, c.Send(words...))
	}
	require.NoError(c.t, c.Flush())
}

func (c plainClient) next() string {
	c.t.Helper()
	v, err := c.Receive()
	require.NoError(c.t, err)
	return proc.Text(v)
}

// do pipelines the lines and joins the replies with "|".
func (c plainClient) do(lines ...string) string {
	c.t.Helper()
	c.send(lines...)
	replies := make([]string, len(lines))
	for i := range replies {
		replies[i] = c.next()
	}
	return strings.Join(replies, "|")
}

func (c plainClient) want(replies string, lines ...string) {
	c.t.Helper()
	require.Equal(c.t, replies, c.do(lines...), lines)
}

func TestEndpointForwardsCommands(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0)
	first, second, third := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	run := func(name string, test func(t *testing.T, a, b plainClient)) {
		t.Run(name, func(t *testing.T) {
			test(t, dialPlain(t, f.addr(first), client.Options{}), dialPlain(t, f.addr(second), client.Options{}))
		})
	}
	run("standalone", func(t *testing.T, a, _ plainClient) {
		assert.Contains(t, a.do("HELLO 2"), "mode standalone role master")
		info := a.do("INFO")
		assert.Contains(t, info, "redis_mode:standalone")
		assert.Contains(t, info, "cluster_enabled:0")
		a.want("-"+string(resp.ErrClusterDisabled), "CLUSTER SLOTS")
		assert.Contains(t, a.do("REPLICAOF NO ONE"), "concerns one node")
		assert.Contains(t, first.Do("GET", "{a}x"), "-MOVED 15495 "+third.Addr())
	})
	run("session", func(t *testing.T, a, b plainClient) {
		a.want("OK|OK|OK|(nil)|PONG|OK|1", "SELECT 1", "SET {a}s 1", "SELECT 0", "GET {a}s", "PING", "SELECT 1", "GET {a}s")
		b.want("OK|QUEUED|QUEUED|[OK 2]|2", "MULTI", "SELECT 1", "INCR {a}s", "EXEC", "GET {a}s")
		a.send("CLIENT REPLY SKIP", "INCR {a}s", "CLIENT REPLY OFF", "INCR {a}s", "INCR {b}s")
		a.want("OK|4|1", "CLIENT REPLY ON", "GET {a}s", "GET {b}s")
		a.do("HSET {a}h f v", "HELLO 3")
		v, err := a.Do("HGETALL", "{a}h")
		require.NoError(t, err)
		assert.Equal(t, resp.KindMap, v.Kind)
	})
	run("end of input", func(t *testing.T, a, _ plainClient) {
		require.NoError(t, a.SendRaw([]byte("INCR {a}e\r\nINCR {c}e\r\nPING\r\nINCR {a}e\r\n*x\r\n")))
		require.NoError(t, a.Flush())
		require.NoError(t, a.Conn().(*net.TCPConn).CloseWrite())
		got, _ := io.ReadAll(a.Conn())
		assert.Equal(t, ":1\r\n:1\r\n+PONG\r\n:2\r\n-ERR Protocol error: invalid multibulk length\r\n", string(got))
	})
	run("watch", func(_ *testing.T, a, b plainClient) {
		a.want("OK|OK|QUEUED|[1]", "WATCH {a}w", "MULTI", "INCR {a}w", "EXEC")
		a.want("OK", "WATCH {a}w")
		b.want("2", "INCR {a}w")
		a.want("OK|QUEUED|(nil)|OK|OK", "MULTI", "INCR {a}w", "EXEC", "WATCH {a}w", "UNWATCH")
		b.want("3", "INCR {a}w")
		a.want("OK|OK|QUEUED|[4]", "WATCH {a}other", "MULTI", "INCR {a}w", "EXEC")
	})
	run("blocking", func(t *testing.T, a, b plainClient) {
		id, other := a.do("CLIENT ID"), dialPlain(t, f.addr(first), client.Options{})
		a.send("BLPOP {a}q 0", "PING")
		first.AwaitInfo("blocked_clients", "1")
		other.want("0|1", "LLEN {a}q", "RPUSH {a}q job")
		require.Equal(t, "[{a}q job]PONG", a.next()+a.next())
		a.send("BLPOP {a}q 0")
		first.AwaitInfo("blocked_clients", "1")
		other.want("1", "CLIENT UNBLOCK "+id)
		require.Equal(t, "(nil)", a.next())
		a.send("BLPOP {a}q 0")
		third.AwaitInfo("blocked_clients", "1")
		require.NoError(t, a.Close())
		third.AwaitInfo("blocked_clients", "0")
		b.want("1|1", "RPUSH {a}q kept", "LLEN {a}q")
	})
	run("unblocking a WAIT on all shards", func(t *testing.T, a, _ plainClient) {
		id := a.do("CLIENT ID")
		a.send("WAIT 1 0")
		first.AwaitInfo("blocked_clients", "1")
		dialPlain(t, f.addr(first), client.Options{}).want("1", "CLIENT UNBLOCK "+id)
		require.Equal(t, "0", a.next())
	})
	run("the owner bounds one reply", func(t *testing.T, a, b plainClient) {
		third.Must("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
		defer third.Must("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")
		a.want("1", "SADD {a}set "+strings.Repeat("x", 1000))
		before := third.Number("total_net_output_bytes")
		assert.Regexp(t, `^-ERR The reply exceeds client-output-buffer-limit[^|]*\|1$`, a.do("SRANDMEMBER {a}set -20000", "SCARD {a}set"))
		assert.Less(t, third.Number("total_net_output_bytes")-before, 1<<20)
		b.send("MULTI", "INCR {a}bounded", "SRANDMEMBER {a}set -20000", "EXEC")
		got, _ := io.ReadAll(b.Conn())
		assert.Equal(t, "+OK\r\n+QUEUED\r\n+QUEUED\r\n", string(got), "a write has run, so it gets no error")
		a.want("1", "GET {a}bounded")
	})
	run("a paused write delays no other client", func(t *testing.T, a, _ plainClient) {
		third.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
		a.send("INCR {a}p", "GET {a}p", "SET {c}p after")
		third.AwaitInfo("blocked_clients", "1")
		dialPlain(t, f.addr(first), client.Options{}).want("(nil)|(nil)", "GET {a}p", "GET {c}p")
		third.Must("CLIENT", "UNPAUSE")
		require.Equal(t, "11OK", a.next()+a.next()+a.next())
	})
	run("paused writes together exceed the query buffer limit", func(t *testing.T, _, _ plainClient) {
		third.Must("CONFIG", "SET", "client-query-buffer-limit", "2mb")
		defer third.Must("CONFIG", "SET", "client-query-buffer-limit", "1gb")
		third.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
		before := first.Number("endpoint_forwarded")
		writers := make([]plainClient, 32)
		for i := range writers {
			writers[i] = dialPlain(t, f.addr(first), client.Options{})
			writers[i].send("SET {a}bulk " + strings.Repeat("x", 256<<10))
		}
		first.Await("each write to be declined and sent again", func() bool {
			return first.Number("endpoint_forwarded") >= before+2*len(writers)
		})
		third.Must("CLIENT", "UNPAUSE")
		for _, c := range writers {
			require.Equal(t, "OK", c.next())
		}
	})
	run("parallel dispatch", func(t *testing.T, a, _ plainClient) {
		first.Must("CONFIG", "SET", "cluster-endpoint-parallel", "yes")
		defer first.Must("CONFIG", "SET", "cluster-endpoint-parallel", "no")
		var lines, want []string
		for i := range 3000 {
			lines, want = append(lines, fmt.Sprintf("INCR par%d", i%30)), append(want, strconv.Itoa(i/30+1))
		}
		a.want(strings.Join(want, "|"), lines...)
	})
	run("scripts", func(t *testing.T, a, _ plainClient) {
		const script, sha = `"return 7"`, "59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9"
		a.want("7|7", "EVAL "+script+" 1 {b}", "EVALSHA "+sha+" 1 {a}")
		assert.Contains(t, a.do(`EVAL "return redis.call('get', 'x')" 1 {a}`), "hash tag", "x is on the same shard")
		a.want("-MOVED 1 x:1|1", `EVAL "redis.call('incr', KEYS[1]) return redis.error_reply('MOVED 1 x:1')" 1 {a}once`, "GET {a}once")
	})
	run("permissions", func(t *testing.T, a, _ plainClient) {
		first.Must("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all")
		second.Must("ACL", "SETUSER", "app", "on", "nopass", "~{c}mine", "+@all", "-acl")
		a.want("OK|OK|-"+string(resp.ErrNoPermKey), "AUTH app pw", "SET {c}mine 1", "SET {c}theirs 1")
		assert.Contains(t, second.Do("ACL", "LOG", 1), "username app")
		assert.Contains(t, a.do("GET {a}x"), "-NOPERM The user does not exist")
		direct := dialPlain(t, second.Addr(), client.Options{Username: "app", Password: "any"})
		assert.Contains(t, direct.do("CLUSTER FORWARD 1 "+second.ID), "-NOPERM Only masteruser")
	})
	run("a user with an empty name", func(t *testing.T, a, _ plainClient) {
		for _, n := range []*proc.Node{first, third} {
			n.Must("ACL", "SETUSER", "", "on", ">pw", "~{a}own", "+@all")
		}
		a.want("OK|OK", `AUTH "" pw`, "SET {a}own 1")
		assert.Contains(t, a.do(`EVAL "return redis.call('set', '{a}foreign', 1)" 1 {a}own`), "ACL failure")
		direct := dialPlain(t, third.Addr(), client.Options{})
		assert.Contains(t, direct.do(`AUTH "" pw`, "CLUSTER FORWARD 1 "+third.ID), "-NOPERM Only masteruser")
	})
	run("a link ends with the rights of its user", func(t *testing.T, _, _ plainClient) {
		for _, revoke := range []string{"ACL SETUSER peer -set", "ACL DELUSER peer"} {
			third.Must("ACL", "SETUSER", "peer", "on", ">pw", "~*", "&*", "+@all")
			link := dialPlain(t, third.Addr(), client.Options{Username: "peer", Password: "pw"})
			link.do("CLUSTER FORWARD 1 " + third.ID)
			require.NoError(t, link.SendRaw((&forwarding.LinkContext{Flags: forwarding.LinkAsNode}).Append(nil)))
			link.want("OK", "SET {a}revoked before")
			dialPlain(t, third.Addr(), client.Options{}).do(revoke)
			link.send("SET {a}revoked after")
			_, err := link.Receive()
			require.Error(t, err, revoke)
			require.Equal(t, "before", third.Do("GET", "{a}revoked"), revoke)
		}
	})
	run("channels", func(t *testing.T, a, b plainClient) {
		a.want("[subscribe news 1]|[ssubscribe {a}news 1]", "SUBSCRIBE news", "SSUBSCRIBE {a}news")
		b.do("PUBLISH news one")
		require.Equal(t, "[message news one]", a.next())
		b.do("SPUBLISH {a}news two")
		third.Must("SPUBLISH", "{a}news", "three")
		require.Equal(t, "[smessage {a}news two][smessage {a}news three]", a.next()+a.next())
	})
	run("tracking", func(t *testing.T, a, b plainClient) {
		a.do("HELLO 3", "CLIENT TRACKING ON OPTIN", "GET {a}skipped", "CLIENT CACHING YES", "GET {a}t", "CLIENT CACHING YES", "GET {b}t")
		b.do("SET {a}skipped 1", "SET {a}t 1")
		require.Equal(t, "[invalidate [{a}t]]", a.next())
		b.do("SET {b}t 1")
		require.Equal(t, "[invalidate [{b}t]]", a.next())

		listener := dialPlain(t, f.addr(first), client.Options{})
		id := listener.do("CLIENT ID")
		listener.do("SUBSCRIBE __redis__:invalidate")
		a.want("OK|OK", "CLIENT TRACKING OFF", "CLIENT TRACKING ON BCAST PREFIX bc REDIRECT "+id)
		for _, key := range []string{"bc{a}", "bc{b}", "bc{c}"} {
			b.do("SET other{a} 1", "SET "+key+" 1")
			require.Equal(t, "[message __redis__:invalidate ["+key+"]]", listener.next())
		}
	})
	run("an invalidation follows the reply of a watched transaction", func(t *testing.T, a, _ plainClient) {
		a.do("HELLO 3", "SET {a}iw old", "CLIENT TRACKING ON", "GET {a}iw")
		a.want("OK|OK|QUEUED|QUEUED|[old OK]", "WATCH {a}iw", "MULTI", "GET {a}iw", "SET {a}iw new", "EXEC")
		require.Equal(t, "[invalidate [{a}iw]]", a.next())
	})
	run("shared links", func(t *testing.T, _, _ plainClient) {
		before := third.Number("total_connections_received")
		var clients []plainClient
		for range 200 {
			clients = append(clients, dialPlain(t, f.addr(second), client.Options{}))
			clients[len(clients)-1].send("INCR {a}many")
		}
		for _, c := range clients {
			c.next()
		}
		assert.Less(t, third.Number("total_connections_received")-before, 50)
	})
	run("a client that does not read", func(t *testing.T, a, b plainClient) {
		const gets, size = 80, 1 << 20
		b.do("SETRANGE {a}big " + strconv.Itoa(size-1) + " x")
		a.send(strings.Split(strings.Repeat("GET {a}big\n", gets)+"INCR {a}after", "\n")...)
		first.Await("unread replies", func() bool { return first.Number("mem_clients_normal") > 1<<20 })
		dialPlain(t, f.addr(first), client.Options{}).want("(nil)", "GET {a}after")
		assert.Less(t, first.Number("mem_clients_normal"), 16<<20)
		for range gets {
			require.Len(t, a.next(), size)
		}
		require.Equal(t, "1", a.next())
	})
	run("a client that reads only after a long pipeline", func(t *testing.T, a, _ plainClient) {
		const size = 1 << 20
		value := strings.Repeat("v", size)
		a.want("OK", "SET {a}long "+value)
		a.send(slices.Concat(slices.Repeat([]string{"GET {a}long"}, 20), slices.Repeat([]string{"SET {c}long " + value}, 20))...)
		for i := range 40 {
			require.Len(t, a.next(), []int{size, len("OK")}[i/20])
		}
	})
	run("command logs", func(t *testing.T, a, _ plainClient) {
		large := strings.Repeat("x", 2<<20)
		a.want("OK|OK|OK|OK|2", "COMMANDLOG RESET large-request", "CLIENT SETNAME web", "SET {a}log "+large, "SET {c}log "+large, "COMMANDLOG LEN large-request")
		for count, want := range map[string]int{"-1": 2, "1": 1} {
			assert.Equal(t, want, strings.Count(a.do("COMMANDLOG GET "+count+" large-request"), a.Conn().LocalAddr().String()+" web]"))
		}
	})
	run("a long array", func(t *testing.T, a, b plainClient) {
		member := strings.Repeat("m", 1000)
		a.want("1", "SADD {a}many-times "+member)
		want := "[" + strings.Repeat(member+" ", 2999) + member + "]"
		require.True(t, a.do("SRANDMEMBER {a}many-times -3000", "PING") == want+"|PONG")
		require.True(t, b.do("WATCH {a}w", "MULTI", "SRANDMEMBER {a}many-times -3000", "EXEC") == "OK|OK|QUEUED|["+want+"]")
	})
	run("a link that is not read", func(t *testing.T, _, _ plainClient) {
		const gets, size = 100, 300 << 10
		link, other := dialPlain(t, third.Addr(), client.Options{}), dialPlain(t, third.Addr(), client.Options{})
		link.do("SETRANGE {a}large "+strconv.Itoa(size-1)+" x", "CLUSTER FORWARD 1 "+third.ID)
		for _, line := range append(slices.Repeat([]string{"GET {a}large"}, gets), "INCR {a}behind") {
			require.NoError(t, link.SendRaw((&forwarding.LinkContext{Flags: forwarding.LinkAsNode}).Append(nil)))
			link.send(line)
		}
		for range 2 * gets { // each takes a round of an event loop, as does each GET of the link
			other.want("(nil)", "GET {a}behind")
		}
		for range gets {
			require.Len(t, link.next(), size)
		}
		require.Equal(t, "1", link.next())
	})
}

// orderedWriters each pipeline increments of their own counters, which are spread over the shards.
type orderedWriters struct {
	rounds, reconnects atomic.Int64
	stop               atomic.Bool
	work               sync.WaitGroup
}

func (f *endpointCluster) write(entries ...*proc.Node) *orderedWriters {
	w := new(orderedWriters)
	for i := range 2 * len(entries) {
		addr := f.addr(entries[i/2])
		w.work.Go(func() {
			if err := w.run(addr, i); err != nil {
				f.t.Error(err)
			}
		})
	}
	f.t.Cleanup(w.end)
	return w
}

// run fails on any error reply, and unless each counter rises by one. After a disconnect, the increments in doubt may count once.
func (w *orderedWriters) run(addr string, id int) error {
	var requests [][]string
	for _, tag := range strings.Fields("a a a b b c c c a b") {
		requests = append(requests, []string{"INCR", fmt.Sprintf("{%s}%d", tag, id)})
	}
	last, inDoubt := map[string]int64{}, map[string]int64{}
	for !w.stop.Load() {
		c, err := client.Dial(context.Background(), addr, client.Options{IOTimeout: proc.Patience})
		if err != nil {
			return err
		}
		for err == nil && !w.stop.Load() {
			for _, r := range requests {
				_ = c.Send(r...) // a failure shows in Receive
			}
			_ = c.Flush()
			for _, r := range requests {
				var v resp.Value
				if err == nil {
					v, err = c.Receive()
				}
				key := r[1]
				if err != nil {
					inDoubt[key]++
					continue
				}
				if v.Kind != resp.KindInt || v.Int <= last[key] || v.Int > last[key]+1+inDoubt[key] {
					return fmt.Errorf("%s after %d with %d in doubt: %s", key, last[key], inDoubt[key], proc.Text(v))
				}
				last[key], inDoubt[key] = v.Int, 0
			}
			w.rounds.Add(1)
		}
		_ = c.Close()
		if err != nil {
			w.reconnects.Add(1)
		}
	}
	return nil
}

func (w *orderedWriters) awaitProgress(t *testing.T) {
	from := w.rounds.Load()
	proc.Await(t, "more writes", func() bool { return w.rounds.Load() > from+50 || t.Failed() })
}

func (w *orderedWriters) end() {
	w.stop.Store(true)
	w.work.Wait()
}

func TestEndpointHidesTopologyChanges(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 6, 1, "--cluster-node-timeout", "2000", "--cluster-consistency", "strict")
	first, second, third := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	heir, entry := f.ReplicaOf(third), f.ReplicaOf(second)
	second.Must("CONFIG", "SET", "cluster-endpoint-parallel", "yes")
	w := f.write(entry, second, third)
	popper, reader, cacher, watcher := f.dial(entry), f.dial(entry), f.dial(entry), f.dial(entry)
	popper.send("BLPOP {a}q 0")
	reader.send("XREAD BLOCK 0 STREAMS {a}s $")
	cacher.do("HELLO 3", "CLIENT TRACKING ON", "GET {a}cached")
	watcher.want("OK", "WATCH {a}w")
	entry.AwaitInfo("blocked_clients", "2")

	f.Failover(third, heir)
	w.awaitProgress(t)
	require.Equal(t, "[invalidate (nil)]", cacher.next())
	require.Contains(t, watcher.do("MULTI", "SET {a}w 1", "EXEC"), "OK|QUEUED|-TRYAGAIN")

	// The blocked clients follow {a}, slot 15495, to the first shard.
	f.Tool("reshard", first.Addr(), "--from", heir.ID, "--to", first.ID, "--slots", "4600", "--yes")
	w.awaitProgress(t)
	watcher.want("1-1|1", "XADD {a}s 1-1 f v", "RPUSH {a}q job")
	require.Equal(t, "[{a}q job]", popper.next())
	require.Equal(t, "[[{a}s [[1-1 [f v]]]]]", reader.next())

	// {b}, slot 3300, moves key by key.
	second.Must("CLUSTER", "SETSLOT", 3300, "IMPORTING", first.ID)
	first.Must("CLUSTER", "SETSLOT", 3300, "MIGRATING", second.ID)
	first.MustRetry("MIGRATE", second.Host, second.Port, "", 0, proc.Patience.Milliseconds(), "KEYS", "{b}0", "{b}2", "{b}4")
	w.awaitProgress(t)
	first.MustRetry("MIGRATE", second.Host, second.Port, "", 0, proc.Patience.Milliseconds(), "KEYS", "{b}1", "{b}3", "{b}5")
	second.MustRetry("CLUSTER", "SETSLOT", 3300, "NODE", second.ID)
	first.MustRetry("CLUSTER", "SETSLOT", 3300, "NODE", second.ID)
	w.awaitProgress(t)
	require.Zero(t, w.reconnects.Load())

	// Only a crash may close a connection, and only that of a write in doubt.
	popper.send("BLPOP {a}q 0")
	reader.send("XREAD BLOCK 0 STREAMS {a}s $")
	impatient := f.dial(entry)
	id := impatient.do("CLIENT ID")
	impatient.send("XREAD BLOCK 0 STREAMS {a}idle $")
	entry.AwaitInfo("blocked_clients", "3")
	f.AwaitReady() // a stall may have removed the successor from the in-sync set
	f.Kill(first)
	watcher.want("1", "CLIENT UNBLOCK "+id) // while the command has no owner
	require.Equal(t, "(nil)", impatient.next())
	watcher.want("1", "XLEN {a}s")
	watcher.want("2-1", "XADD {a}s 2-1 f v")
	require.Equal(t, "[[{a}s [[2-1 [f v]]]]]", reader.next())
	_, err := popper.Receive()
	require.ErrorIs(t, err, io.EOF)
	w.awaitProgress(t)
}

func TestEndpointOfOneShard(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 2, "--cluster-node-timeout", "2000", "--cluster-consistency", "strict")
	primary, entry := f.Nodes[0], f.Nodes[2]
	entry.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
	for _, n := range []*proc.Node{primary, entry} {
		c := f.dial(n)
		c.want("OK|[1 2]|OK|OK|QUEUED|QUEUED|[2 3]", "MSET a 1 b 2", "MGET a b", "WATCH a c", "MULTI", "INCR a", "INCR b", "EXEC")
		c.want("[2 3]", `EVAL "return {redis.call('get', 'a'), redis.call('get', 'b')}" 0`)
		c.want("2|2|2", "RPUSH l b a", "SORT l BY * STORE sorted", "DEL l a")
	}
	require.Equal(t, "-"+string(resp.ErrCrossSlot), primary.Do("MGET", "a", "b"))

	f.dial(entry).want("0", "CLIENT KILL TYPE master")

	// A frozen primary closes no socket, so only the view tells that its replies will not come.
	c := f.dial(entry)
	primary.Freeze()
	c.want("[(nil) 3]|[a b]", "MGET a b", "LRANGE sorted 0 -1")
	primary.Signal(syscall.SIGCONT)
	f.AwaitReplicating(primary, f.Nodes[1])
	f.AwaitReady()

	c.send("BRPOP x y 0")
	entry.AwaitInfo("blocked_clients", "1")
	f.Nodes[1].Restart()
	f.dial(entry).want("1", "LPUSH y job")
	require.Equal(t, "[y job]", c.next())
	f.AwaitReady()

	newcomer := f.Join(f.add(), entry)
	f.AwaitHealthy(entry)

	// Only the owner knows that a migration has begun, and it declines units that span slots.
	owner := primary
	if owner.Info("role") != "master" {
		owner = f.Nodes[1]
	}
	owner.Must("KEYGROUP", "DISMISS")
	owner.MustRetry("CLUSTER", "SETSLOT", 1, "MIGRATING", newcomer.ID)
	c.want("OK|OK|2|[2 1]|OK|QUEUED|QUEUED|[3 2]|3", "SET a 0", "MSET a 1 b 1", "INCR a", "MGET a b", "MULTI", "INCR a", "INCR b", "EXEC", "GET a")
	c.want("OK|OK|QUEUED|[3]", "WATCH a", "MULTI", "INCR b", "EXEC")
	owner.MustRetry("CLUSTER", "SETSLOT", 1, "STABLE")
	f.AwaitHealthy(entry)
	assert.Contains(t, f.Tool("reshard", entry.Addr(), "--from", "all", "--to", newcomer.ID, "--slots", "10", "--yes"), "have used several slots")
	entry.AwaitOutput("The cluster now has several shards")
}

// The link to the primary is slower than the cluster bus, so the entry node learns of the stop before the link's last replies.
func TestEndpointDelaysThroughGracefulStop(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 2, "--cluster-node-timeout", "2000")
	primary, entry := f.Nodes[0], f.Nodes[2]
	entry.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
	road := proc.NewRoad(t, primary.Addr())
	primary.Must("CONFIG", "SET", "cluster-announce-port", road.Port())
	entry.Await("the announced port", func() bool { return strings.Contains(entry.Do("CLUSTER", "NODES"), road.Addr()) })
	f.AwaitReady()

	w := f.write(entry)
	w.awaitProgress(t)
	served, waiting, replicated := f.dial(entry), f.dial(entry), f.dial(entry)
	served.send("BRPOP early 0")
	waiting.send("BRPOP late 0")
	replicated.send("WAIT 3 0")
	entry.AwaitInfo("blocked_clients", "3")
	road.Delay(150 * time.Millisecond)
	primary.Must("LPUSH", "early", "one")
	primary.Stop()

	require.Equal(t, "[early one]", served.next())
	f.dial(entry).want("1", "LPUSH late two")
	require.Equal(t, "[late two]", waiting.next())
	w.awaitProgress(t)
	require.Zero(t, w.reconnects.Load())
	entry.AwaitInfo("blocked_clients", "1")
	require.Zero(t, entry.Number("endpoint_closed_in_doubt"))
}

func TestStopDoesNotWaitForFrozenNodesOrClients(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0, "--cluster-node-timeout", "600000", "--shutdown-timeout", "3600")
	frozen, stopping := f.Nodes[0], f.Nodes[2]
	deaf := f.dial(stopping)
	deaf.do("SETRANGE {c}big 1000000 x")
	deaf.send(slices.Repeat([]string{"GET {c}big"}, 80)...)
	stopping.Await("unread replies", func() bool { return stopping.Number("mem_clients_normal") > 1<<20 })
	popper := f.dial(frozen)
	popper.send("BLPOP {a}q 0")
	frozen.AwaitInfo("blocked_clients", "1")
	frozen.Freeze()
	stopping.Must("LPUSH", "{a}q", "one")
	stopping.Signal(syscall.SIGTERM)
	stopping.AwaitExit()
	frozen.Signal(syscall.SIGCONT)
	require.Equal(t, "[{a}q one]", popper.next())
}

func TestSecondSignalEndsTheDrain(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0, "--cluster-node-timeout", "600000", "--shutdown-timeout", "3600")
	owner := f.Nodes[2]
	signals := map[*proc.Node]syscall.Signal{f.Nodes[0]: syscall.SIGINT, f.Nodes[1]: syscall.SIGTERM}
	for entry := range signals {
		f.dial(entry).send("BLPOP {a}q 0")
	}
	owner.AwaitInfo("blocked_clients", "2")
	owner.Freeze() // the requests stay in transit
	for entry := range signals {
		entry.Signal(syscall.SIGTERM)
	}
	for entry, second := range signals {
		entry.Await("the drain", func() bool { return !proc.Listens(entry.Addr()) })
		require.False(t, entry.HasEnded())
		entry.Await("the exit", func() bool { // an early SIGTERM counts as a duplicate
			entry.Signal(second)
			return entry.HasEnded()
		})
		entry.AwaitExit()
	}
	owner.Signal(syscall.SIGCONT)
}

func TestStoppingEntryNodeLetsClientsFinish(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0, "--cluster-node-timeout", "600000") // the stopped node's slots must not take the cluster down
	entry := f.Nodes[0]
	idle, blocked, busy := f.dial(entry), f.dial(entry), f.dial(entry)
	idle.want("PONG", "PING")
	blocked.send("BLPOP {a}q 0", "INCR {a}behind")
	entry.AwaitInfo("blocked_clients", "1")
	busy.want("OK|OK|QUEUED", "WATCH {a}n", "MULTI", "INCR {a}n")
	began := time.Now()
	entry.Signal(syscall.SIGTERM)
	_, err := idle.Receive()
	require.ErrorIs(t, err, io.EOF)
	busy.send("EXEC")
	if reply, err := busy.Receive(); err == nil || time.Since(began) < time.Second { // after which the node stops serving
		require.Equal(t, "[1]", proc.Text(reply), err)
	}
	_, err = blocked.Receive()
	require.ErrorIs(t, err, io.EOF)
	entry.AwaitExit()
	f.dial(f.Nodes[2]).want("1|1|(nil)", "RPUSH {a}q kept", "LLEN {a}q", "GET {a}behind")
}

func TestHandoverWaitsForHeldReplies(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 2, "--cluster-consistency", "strict", "--cluster-node-timeout", "60000", "--cluster-manual-failover-timeout", "60000",
		"--cluster-strict-ack-timeout", "60000")
	primary, heir, slow := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	primary.AwaitInfo("strict_replicas", "2")
	c := f.dial(heir)
	c.want("2", "RPUSH q a b")
	slow.Freeze()
	before := heir.Number("rdb_changes_since_last_save")
	c.send("LPOP q")
	heir.Await("the write", func() bool { return heir.Number("rdb_changes_since_last_save") > before })
	heir.MustRetry("CLUSTER", "FAILOVER")
	primary.AwaitOutput("pausing writes")
	proc.Throughout(200*time.Millisecond, func() { require.Equal(t, "master", primary.Info("role")) })
	slow.Signal(syscall.SIGCONT)
	require.Equal(t, "a", c.next())
	f.AwaitReplicating(primary, heir)
}

func TestEndpointOverTLS(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	files := authority.Files(t.TempDir(), "node")
	c := proc.NewCluster(t, "--save", "", "--tls-cluster", "yes", "--tls-cert-file", files.Cert, "--tls-key-file", files.Key,
		"--tls-ca-cert-file", files.CA, "--requirepass", "secret")
	c.Client.Password = "secret"
	ports := proc.FreePorts(t, 3)
	owner := c.NewNode("--tls-port", strconv.Itoa(ports[0])).Start()
	entry := c.NewNode("--tls-port", strconv.Itoa(ports[1]), "--cluster-endpoint-tls-port", strconv.Itoa(ports[2])).Start()
	owner.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	entry.Must("CLUSTER", "MEET", owner.Host, ports[0])

	user := dialPlain(t, net.JoinHostPort(entry.Host, strconv.Itoa(ports[2])), client.Options{TLS: authority.Config("node")})
	user.want("-"+string(resp.ErrNoAuth)+"|OK", "GET k", "AUTH secret")
	value := strings.Repeat("0123456789", 200_000)
	user.want("OK", "SET k "+value)
	require.True(t, user.do("GET k") == value)
	require.Equal(t, strconv.Itoa(len(value)), owner.Do("STRLEN", "k"))
}
