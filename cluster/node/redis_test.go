//go:build integration

package node

import (
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// realRedis starts Redis and returns a client and its port.
func realRedis(t testing.TB, args ...string) (*client, int) {
	t.Helper()
	n := proc.NewNodeOf(t, proc.Redis(t), append([]string{"--save", ""}, args...)...).Start()
	return dialTo(t, "tcp", n.Addr()), n.Port
}

// TestRealRedisAndWeTakeOverFromEachOther: a directory of ours starts a redis-server, and one of it starts us.
func TestRealRedisAndWeTakeOverFromEachOther(t *testing.T) {
	t.Parallel()
	path := proc.Redis(t)
	for _, preamble := range []string{"yes", "no"} {
		dir := t.TempDir()
		fill := func(c *client, from int) string {
			pipeline := func(first int) { // one fsync serves many commands
				var text strings.Builder
				for i := first; i < first+150; i++ {
					k := strconv.Itoa(i)
					text.WriteString(request("SET", "s"+k, k) +
						request("SELECT", strconv.Itoa(i%3)) +
						request("RPUSH", "l"+strconv.Itoa(i%7), k, "text") +
						request("HSET", "h"+strconv.Itoa(i%5), "f"+k, k) +
						request("SADD", "u"+strconv.Itoa(i%5), k) +
						request("ZADD", "z"+strconv.Itoa(i%5), k, "m"+k) +
						request("EXPIRE", "s"+k, "100000"))
				}
				_, err := io.WriteString(c, text.String()+request("PING"))
				require.NoError(t, err)
				for reply := c.read(); reply != "PONG"; reply = c.read() {
					require.NotContains(t, reply, "-")
				}
			}
			pipeline(from)
			require.Equal(t, "Background append only file rewriting started", c.do("BGREWRITEAOF"))
			eventually(t, func() bool { return c.info("aof_rewrite_in_progress") == "0" }, "rewritten")
			pipeline(from + 150)
			return c.do("DEBUG", "DIGEST")
		}
		args := []string{"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes"}
		p := launch(t, dir, args...)
		digest := fill(p.dial(), 0)
		p.Kill()

		port := proc.FreePort(t)
		real := proc.Prepare(t, append([]string{path, "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir, "--enable-debug-command", "yes"}, args...)...)
		real.Serve(patience, func() bool { return strings.Contains(real.Out.String(), "Ready to accept connections") }) // from our directory
		c := dialTo(t, "tcp", "127.0.0.1:"+strconv.Itoa(port))
		require.Equal(t, digest, c.do("DEBUG", "DIGEST"), "%s", real.Out)
		digest = fill(c, 1000)
		real.Kill()

		q := launch(t, dir, args...)
		require.Equal(t, digest, q.dial().do("DEBUG", "DIGEST"), "%s", q.Out)
	}
}

// A real Redis takes the role over from us by FAILOVER, and hands it back in the same way.
func TestFailoverBesideRealRedis(t *testing.T) {
	t.Parallel()
	redis, port := realRedis(t, "--repl-diskless-sync-delay", "0")
	p := primary(t, 10)
	c := p.dial()
	follow(t, redis, p.port)
	linked(t, redis)
	ended := func(from *client, to *client) {
		t.Helper()
		eventually(t, func() bool {
			return from.info("master_failover_state") == "no-failover" && from.info("role") == "slave"
		}, "the role is handed over")
		linked(t, from)
		require.Equal(t, "master", to.info("role"))
	}
	require.Equal(t, "OK", c.do("FAILOVER", "TO", "127.0.0.1", strconv.Itoa(port)))
	ended(c, redis)
	require.Equal(t, "OK", redis.do("SET", "k", "redis"))
	eventually(t, func() bool { return c.do("GET", "k") == "redis" }, "we follow")
	eventually(t, func() bool { return redis.do("FAILOVER") == "OK" }, "we are online")
	ended(redis, c)
	require.Equal(t, "OK", c.do("SET", "k", "ours"))
	eventually(t, func() bool { return redis.do("GET", "k") == "ours" }, "Redis follows")
	require.Equal(t, "1", c.info("sync_full"), "the first copy")
	require.Equal(t, "0", redis.info("sync_full"))
}

// earlierReplies maps script lines that Redis 8 answers differently to the replies of Redis 7.2, which Sextant's releases give.
var earlierReplies = map[string]string{
	"a: nosuch": "-ERR unknown command 'nosuch', with args beginning with:",
	"a: CONFIG SET notify-keyspace-events KEAmnq": "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - " +
		"Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
}

// sameAsRedis plays the scripts of a file against a node, the system's Redis and the pinned Redis. Every byte must agree, apart
// from earlierReplies.
func sameAsRedis(t *testing.T, path string) {
	src, err := os.ReadFile(path)
	require.NoError(t, err)
	t.Run("system", func(t *testing.T) { compareScripts(t, proc.Redis(t), string(src)) })
	t.Run("pinned", func(t *testing.T) { compareScripts(t, proc.PinnedRedis(t), string(src)) })
}

func compareScripts(t *testing.T, program, scripts string) {
	ours := serve(t)
	redis := proc.NewNodeOf(t, program, "--save", "", "--enable-debug-command", "yes").Start()
	for script := range strings.SplitSeq(scripts, "\n---\n") {
		title, body, _ := strings.Cut(strings.TrimSpace(script), "\n")
		t.Run(strings.TrimLeft(title, "# "), func(t *testing.T) {
			play := func(port int) []string {
				s := &stage{t: t, addr: "127.0.0.1:" + strconv.Itoa(port), clients: map[string]*actor{}}
				c := dialTo(t, "tcp", s.addr)
				require.Equal(t, "OK", c.do("FLUSHALL"))
				require.Equal(t, "OK", c.do("CONFIG", "SET", "notify-keyspace-events", ""))
				notes := s.play(body)
				s.reset()
				return notes
			}
			got, want := play(ours.port), play(redis.Port)
			for i, note := range want {
				if line, _, _ := strings.Cut(note, "\n"); earlierReplies[line] != "" {
					want[i] = line + "\n  a> " + earlierReplies[line]
				}
			}
			require.Equal(t, strings.Join(want, "\n"), strings.Join(got, "\n"))
		})
	}
}

func TestPubSubLikeRedis(t *testing.T) { sameAsRedis(t, "testdata/pubsub.txt") }

func TestKeyspaceEventsLikeRedis(t *testing.T) { sameAsRedis(t, "testdata/events.txt") }

func TestTrackingLikeRedis(t *testing.T) { sameAsRedis(t, "testdata/tracking.txt") }

// Function libraries of a real Redis come with its full sync, go on to our replicas, into our
// file, and back into a real Redis.
func TestFunctionLibrariesAreKept(t *testing.T) {
	t.Parallel()
	redis, port := realRedis(t, "--repl-diskless-sync-delay", "0")
	require.Equal(t, "lib", redis.do("FUNCTION", "LOAD", library))
	require.Equal(t, "OK", redis.do("SET", "k", "v"))
	s := serve(t, "repl-diskless-sync-delay", "0")
	c := s.dial()
	follow(t, c, port)
	linked(t, c)
	require.Equal(t, "v", c.do("GET", "k"))
	require.Equal(t, "OK", c.do("SAVE"))
	c.send("SHUTDOWN", "NOSAVE")
	<-s.Over()
	s = s.again("repl-diskless-sync-delay", "0") // has them from the file
	other, _ := realRedis(t)
	follow(t, other, s.port)
	linked(t, other)
	require.Equal(t, "OK", other.do("REPLICAOF", "NO", "ONE"))
	require.Equal(t, "from f", other.do("FCALL", "f", "0"))
	require.Equal(t, "v", other.do("GET", "k"))
}

// What a transaction asks and does behind REPLICAOF is answered as Redis answers it: the role is the new one at once, what was
// queued before the role was known is still done, and scripts are refused as the new role refuses them.
func TestRoleInsideTransaction(t *testing.T) {
	t.Parallel()
	redis, _ := realRedis(t)
	c := serve(t).dial()
	nobody := strconv.Itoa(proc.FreePort(t)) // whose port is not taken meanwhile
	write := []string{"EVAL", "return redis.call('SET', 'script', '1')", "0"}
	for _, transaction := range [][][]string{
		{{"REPLICAOF", "127.0.0.1", nobody}, {"SET", "a", "b"}, {"ROLE"}, {"GET", "a"}, write, {"WAIT", "0", "1"}},
		{{"ROLE"}, {"REPLICAOF", "127.0.0.1", nobody}, {"REPLICAOF", "127.0.0.1", "1"}, {"REPLICAOF", "127.0.0.1", "1"}, {"ROLE"}},
		{{"ROLE"}, {"REPLICAOF", "NO", "ONE"}, {"ROLE"}, {"INCR", "a"}, {"GET", "a"}},
		{{"REPLICAOF", "NO", "ONE"}, {"ROLE"}},
		{{"REPLICAOF", "127.0.0.1", nobody}, {"ROLE"}, {"REPLICAOF", "NO", "ONE"}, {"ROLE"}, write},
		{{"ROLE"}},
	} {
		var replies [2][]string
		for i, s := range []*client{redis, c} {
			s.do("MULTI")
			for _, call := range transaction {
				s.do(call...)
			}
			replies[i] = append(replies[i], s.do("EXEC"))
			_, primary, _ := strings.Cut(s.do("ROLE"), "slave ")
			replies[i] = append(replies[i], primary, s.do("SET", "b", "c"))
			for j := range replies[i] { // how far either is with connecting, and how it counts, is its own
				replies[i][j] = roleState.ReplaceAllString(replies[i][j], "$1")
			}
		}
		require.Equal(t, replies[0], replies[1], "%v", transaction)
	}
}

var roleState = regexp.MustCompile(`(master|slave 127.0.0.1 [0-9]+|^127.0.0.1 [0-9]+)(?: connect| connecting| handshake)? -?[0-9]+`)

func TestOtherServersIgnoreMarkers(t *testing.T) {
	proc.SkipIfShort(t, "starts other servers")
	check := func(t *testing.T, program string) {
		s := serve(t, "cluster-enabled", "yes", "appendonly", "yes")
		c := s.dial()
		follower := proc.NewNodeOf(t, program, "--save", "", "--replicaof", "127.0.0.1", strconv.Itoa(s.port)).Start()
		follower.Await("the link", func() bool { return follower.Info("master_link_status") == "up" })
		require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
		s.awaitMarker(s)
		eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster serves")
		require.Equal(t, "1", c.do("WAIT", "1", "0"))
		require.Equal(t, "v", follower.Do("GET", "k"))
		require.Equal(t, "1", c.info("sync_full"))
		require.NotContains(t, follower.Out.String(), "CRITICAL")
		require.Equal(t, "OK", c.do("SAVE"))
		s.Stop()
		for _, appendOnly := range []string{"yes", "no"} {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(s.dir)))
			reader := proc.NewNodeOf(t, program, "--appendonly", appendOnly).In(dir).Start()
			reader.Await("the data", func() bool { return reader.Do("GET", "k") == "v" })
		}
	}
	t.Run("redis", func(t *testing.T) { check(t, proc.Redis(t)) })
	for _, name := range []string{"redis-server", "valkey-server"} {
		t.Run(name, func(t *testing.T) {
			for _, program := range proc.Peers(t, name) {
				check(t, program)
			}
		})
	}
}
