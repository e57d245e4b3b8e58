//go:build integration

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
		if version != "0.1.0" && version != beforeNewTypes { // RDB types 28 and 7
			add(&writes, 0, `JSON.SET @json $ {"a":[]}`, "CMS.INITBYDIM @cms 100 4", "TOPK.RESERVE @topk 3", "TDIGEST.CREATE @digest")
			for i := range size {
				add(&writes, i+1, "ARSET @array #0 e#", "ARINSERT @ring #", "JSON.ARRAPPEND @json $.a #.5", "BF.ADD @bloom e#", "CF.ADD @cuckoo e#",
					"CMS.INCRBY @cms e# #", "TOPK.INCRBY @topk e #", "TDIGEST.ADD @digest #", `VADD @vectors VALUES 2 1 # e# SETATTR {"n":#}`)
			}
			add(&reads, 0, "ARGETRANGE @array 0 6000", "ARNEXT @ring", "JSON.GET @json", "BF.CARD @bloom", "BF.MEXISTS @bloom e1 e600 x",
				"CF.MEXISTS @cuckoo e1 e600 x", "CMS.QUERY @cms e1 e600", "TOPK.LIST @topk WITHCOUNT", "TDIGEST.MAX @digest",
				"VCARD @vectors", "VEMB @vectors e3", "VGETATTR @vectors e3")
		}
	}
	library := fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return 7 end)", prefix)
	return append(writes, []string{"FUNCTION", "LOAD", library}), append(reads, []string{"FCALL", prefix, "0"})
}

// mustAll runs commands on one connection.
func mustAll(n *proc.Node, commands [][]string) (replies []string) {
	for i, v := range n.Send(commands...) {
		require.NoError(n.T, v.Err(), commands[i])
		replies = append(replies, proc.Text(v))
	}
	return replies
}

func releaseServer(t *testing.T, version string, directives ...string) *proc.Node {
	return proc.NewNodeOf(t, proc.ReleaseOf(t, version), append([]string{"--save", "", "--repl-diskless-sync-delay", "0"}, directives...)...)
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
			n := releaseServer(t, version, directives...).Start()
			base, readBase := sampleData("base", version)
			tail, readTail := sampleData("tail", version)
			mustAll(n, base)
			if name != "rdb" {
				n.MustRetry("BGREWRITEAOF")
				n.AwaitAOF()
			}
			mustAll(n, tail)
			reads := slices.Concat(readBase, readTail)
			want := mustAll(n, reads)
			for range 2 { // the second start reads what the current version made of the files
				n.Stop()
				assert.Equal(t, want, mustAll(upgrade(n), reads))
			}
			// A rollback reads the annotations of the current version, and appends after them.
			for i, binary := range []string{proc.ReleaseOf(t, version), proc.Binary()} {
				mustAll(n, [][]string{{"MULTI"}, {"INCR", "runs"}, {"SET", "last", "1"}, {"EXEC"}})
				n.Stop()
				n.Program = binary
				assert.Equal(t, strconv.Itoa(i+1), n.Start().MustRetry("GET", "runs"))
				assert.Equal(t, want[2:len(readBase)], mustAll(n, readBase)[2:], "all but the first DBSIZE")
			}
		})
	}
}

func TestAOFChecksumsAndResumeFileOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.3.0", func(t *testing.T, version string) {
		primary := releaseServer(t, version, durable...).Start()
		replica := releaseServer(t, version, "--appendonly", "yes", "--replicaof", primary.Host, strconv.Itoa(primary.Port)).Start()
		replica.AwaitInfo("master_link_status", "up") // before the first sync, equal offsets prove nothing
		primary.Must("SET", "key", "original")
		replica.AwaitCaughtUp(primary)
		replica.AwaitAOF()
		for _, replica.Program = range []string{proc.Binary(), primary.Program} {
			replica.Stop()
			count := primary.Must("INCR", "count")
			replica.Start().AwaitReply(count, "GET", "count")
			assert.Equal(t, 1, primary.Number("sync_full"))
		}

		primary.Kill()
		const log = "appendonlydir/appendonly.aof.1.incr.aof"
		primary.WriteFile(log, strings.Replace(primary.ReadFile(log), "original", "modified", 1))
		primary.Program = proc.Binary()
		assert.NotZero(t, primary.Launch().ExitCode())
		assert.Contains(t, primary.Out.String(), "checksum")
	})
}

func TestACLFileOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testACLFile)
}

func testACLFile(t *testing.T, version string) {
	n := releaseServer(t, version)
	n.Directives = append(n.Directives, "--aclfile", n.Path("users.acl"))
	n.WriteFile("users.acl", "")
	n.Start().MustRetry("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "&news", "+@read", "-keys", "(+set %W~log:*)")
	n.MustRetry("ACL", "SAVE")
	want := n.MustRetry("ACL", "LIST")
	n.Stop()
	assert.Equal(t, want, upgrade(n).MustRetry("ACL", "LIST"))
	replies := n.Send([]string{"AUTH", "app", "secret"}, []string{"SET", "log:1", "v"}, []string{"SET", "app:1", "v"})
	assert.Regexp(t, `^\[OK OK -NOPERM`, proc.Text(resp.Value{Kind: resp.KindArray, Elems: replies}))
}

func TestSentinelConfOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.1.0", testSentinelConf)
}

func testSentinelConf(t *testing.T, version string) {
	primary := releaseServer(t, version).Start()
	replica := proc.NewNode(t, "--save", "", "--replicaof", primary.Host, strconv.Itoa(primary.Port)).Start()
	replica.Await("the link is up", func() bool { return replica.Replicates(primary) })
	sentinel := proc.NewNodeAt(t, proc.FreePort(t)).In(t.TempDir())
	sentinel.WriteFile("sentinel.conf", fmt.Sprintf("bind 127.0.0.1\nport %d\ndir %q\n", sentinel.Port, sentinel.Dir))
	start := func(binary string) {
		sentinel.Argv = []string{binary, "sentinel", sentinel.Path("sentinel.conf")}
		sentinel.Start()
	}
	start(proc.ReleaseOf(t, version))
	sentinel.MustRetry("SENTINEL", "MONITOR", "main", primary.Host, strconv.Itoa(primary.Port), "1")
	sentinel.MustRetry("SENTINEL", "SET", "main", "down-after-milliseconds", "12345")
	sentinel.Await("the replica is recorded", func() bool { return strings.Contains(sentinel.ReadFile("sentinel.conf"), "known-replica") })
	id := sentinel.MustRetry("SENTINEL", "MYID")
	for _, n := range []*proc.Node{sentinel, primary, replica} { // from here on, the file is the only source
		n.Kill()
	}

	start(proc.Binary())
	assert.Equal(t, id, sentinel.MustRetry("SENTINEL", "MYID"))
	assert.Regexp(t, fmt.Sprintf("port %d .*down-after-milliseconds 12345", primary.Port), sentinel.MustRetry("SENTINEL", "MASTER", "main"))
	assert.Contains(t, sentinel.MustRetry("SENTINEL", "REPLICAS", "main"), replica.Addr())
}
