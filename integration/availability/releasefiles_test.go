package availability

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// The tests here start the current version on files that a release wrote. TestColdUpgrade and the tests in
// releasecluster_test.go cover the files of cluster nodes.

// sampleData returns commands that create every type of a release in a small and a large encoding, and commands
// that read all of it back in a fixed order.
func sampleData(prefix, version string) (writes, reads [][]string) {
	for db, size := range []int{3, 600} {
		add := func(to *[][]string, i int, lines ...string) {
			expand := strings.NewReplacer("@", prefix, "#", strconv.Itoa(i))
			for _, line := range lines {
				*to = append(*to, strings.Fields(expand.Replace(line)))
			}
		}
		add(&writes, db, "SELECT #")
		for i := range size {
			add(&writes, i+1, "APPEND @string \x00\xff#", "INCR @counter", "RPUSH @list e#", "SADD @ints #", "SADD @set m#",
				"HSET @hash f# v#", "ZADD @zset #.5 m#", "XADD @stream #-1 f v#", "PFADD @hll e#")
		}
		add(&writes, 0, "PEXPIREAT @hash 99999999999999", "XGROUP CREATE @stream g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS @stream >", "XDEL @stream 3-1")
		add(&reads, db, "SELECT #", "DBSIZE", "GET @string", "GET @counter", "LRANGE @list 0 -1", "SORT @ints", "SORT @set ALPHA",
			"HLEN @hash", "HMGET @hash f1 f3 f600", "PEXPIRETIME @hash", "ZRANGE @zset 0 -1 WITHSCORES", "XRANGE @stream - +",
			"XPENDING @stream g", "PFCOUNT @hll")
		if version != "0.1.0" { // RDB type 27. Repeating an idempotent XADD returns the first id and adds nothing.
			add(&writes, 0, "XCFGSET @stream IDMP-DURATION 86400", "XADD @stream IDMP producer a * f v", "XNACK @stream g SILENT IDS 1 1-1")
			add(&reads, 0, "XADD @stream IDMP producer a * f v", "XLEN @stream", "XPENDING @stream g - + 1")
		}
	}
	library := fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return 7 end)", prefix)
	return append(writes, []string{"FUNCTION", "LOAD", library}), append(reads, []string{"FCALL", prefix, "0"})
}

// mustAll runs commands on one connection.
func (n *node) mustAll(commands [][]string) (replies []string) {
	for i, v := range send(n.addr(), commands...) {
		require.NoError(n.c.t, v.Err(), commands[i])
		replies = append(replies, text(v))
	}
	return replies
}

func releaseServer(t *testing.T, version string, directives ...string) *node {
	n := newCluster(t, shortTimeout, "--cluster-enabled", "no").newNode(directives...)
	n.binary = proc.ReleaseOf(t, version)
	return n
}

func TestDataFilesOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testDataFiles)
}

func testDataFiles(t *testing.T, version string) {
	for name, directives := range map[string][]string{
		"rdb":                  {"--save", "3600 1"},
		"aof":                  {"--appendonly", "yes"},
		"aof without preamble": {"--appendonly", "yes", "--aof-use-rdb-preamble", "no"},
	} {
		t.Run(name, func(t *testing.T) {
			n := releaseServer(t, version, directives...).start()
			base, readBase := sampleData("base", version)
			tail, readTail := sampleData("tail", version)
			n.mustAll(base)
			if name != "rdb" {
				n.must("BGREWRITEAOF")
				n.c.await("the rewrite ends", func() bool { return n.info("aof_rewrite_scheduled")+n.info("aof_rewrite_in_progress") == "00" })
			}
			n.mustAll(tail)
			reads := slices.Concat(readBase, readTail)
			want := n.mustAll(reads)
			for range 2 { // the second start reads what the current version made of the files
				n.c.stop(n)
				assert.Equal(t, want, n.upgrade().mustAll(reads))
			}
			// A rollback reads the annotations of the current version, and appends after them.
			for i, binary := range []string{proc.ReleaseOf(t, version), sextant} {
				n.mustAll([][]string{{"MULTI"}, {"INCR", "runs"}, {"SET", "last", "1"}, {"EXEC"}})
				n.c.stop(n)
				n.binary = binary
				assert.Equal(t, strconv.Itoa(i+1), n.start().must("GET", "runs"))
			}
		})
	}
}

func TestACLFileOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testACLFile)
}

func testACLFile(t *testing.T, version string) {
	n := releaseServer(t, version)
	n.directives = []string{"--aclfile", n.path("users.acl")}
	n.writeFile("users.acl", "")
	n.start().must("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "&news", "+@read", "-keys", "(+set %W~log:*)")
	n.must("ACL", "SAVE")
	want := n.must("ACL", "LIST")
	n.c.stop(n)
	assert.Equal(t, want, n.upgrade().must("ACL", "LIST"))
	replies := send(n.addr(), []string{"AUTH", "app", "secret"}, []string{"SET", "log:1", "v"}, []string{"SET", "app:1", "v"})
	assert.Regexp(t, "^OK OK -NOPERM", text(resp.Value{Elems: replies}))
}

func TestSentinelConfOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testSentinelConf)
}

func testSentinelConf(t *testing.T, version string) {
	primary := releaseServer(t, version).start()
	c := primary.c
	replica := c.newNode("--replicaof", primary.ip, strconv.Itoa(primary.port)).start()
	c.await("the replica is connected", func() bool { return replica.replicates(primary) })
	sentinel := c.newNode()
	sentinel.writeFile("sentinel.conf", fmt.Sprintf("bind 127.0.0.1\nport %d\ndir %q\n", sentinel.port, sentinel.dir))
	start := func(binary string) {
		sentinel.process = proc.Prepare(t, binary, "sentinel", sentinel.path("sentinel.conf"))
		sentinel.process.Serve(patience, func() bool { return sentinel.do("PING") == "PONG" })
	}
	start(proc.ReleaseOf(t, version))
	sentinel.must("SENTINEL", "MONITOR", "main", primary.ip, strconv.Itoa(primary.port), "1")
	sentinel.must("SENTINEL", "SET", "main", "down-after-milliseconds", "12345")
	c.await("the replica is recorded", func() bool { return strings.Contains(sentinel.readFile("sentinel.conf"), "known-replica") })
	id := sentinel.must("SENTINEL", "MYID")
	c.kill(c.nodes...) // from here on, the file is the only source

	start(sextant)
	assert.Equal(t, id, sentinel.must("SENTINEL", "MYID"))
	assert.Regexp(t, fmt.Sprintf("port %d .*down-after-milliseconds 12345", primary.port), sentinel.must("SENTINEL", "MASTER", "main"))
	assert.Contains(t, sentinel.must("SENTINEL", "REPLICAS", "main"), replica.addr())
}
