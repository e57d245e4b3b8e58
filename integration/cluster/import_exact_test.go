//go:build integration

package cluster

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

func TestExactImports(t *testing.T) {
	t.Parallel()
	run := sharedGrid(t)
	run("CutoverVerifiesKeysThatChangedSinceReady", testCutoverVerifiesKeysThatChangedSinceReady)
	run("RecheckScansOnlyForUnrecordedChanges", testRecheckScansOnlyForUnrecordedChanges)
	run("ImportCopiesBusyKeysWhoseCommandsDiffer", testImportCopiesBusyKeysWhoseCommandsDiffer)
	run("ImportFindsChangesOfFailedCommands", testImportFindsChangesOfFailedCommands)
	run("ImportReadsANewerVersion", testImportReadsANewerVersion)
	run("ImportReplaysCommonModuleCommands", testImportReplaysCommonModuleCommands)
}

func (g *grid) awaitNoImport() {
	proc.AwaitEach(g.Nodes, "disconnected", func(p *proc.Node) bool { return !strings.Contains(p.Do("CLIENT", "LIST"), "sextant-import") })
}

func testCutoverVerifiesKeysThatChangedSinceReady(t *testing.T, to *grid) {
	from := startPeer(t, proc.Redis(t))
	mustLines(from, "MSET small 1 moved 1 idle 1", "SETRANGE large 2000000 x")
	im := startImport(to, from.Addr())
	im.await("Ready")
	to.redisCLI(0, "INCR small\nINCR moved\nAPPEND large y\n") // the replayed commands now have other results
	mustLines(from, "INCR small", "RENAME moved renamed", "APPEND large z")
	im.Signal(syscall.SIGUSR1)
	im.await("3 repaired, 3 rechecked", "[OK]")
	require.NotContains(t, im.Out.String(), "not verified")
	require.True(t, fmt.Sprint(contentsOf(t, from)) == fmt.Sprint(contentsOf(t, to.Nodes...)))

	mustLines(from, "CLIENT UNPAUSE")
	require.Zero(t, im.Code(proc.Patience))
	to.awaitNoImport()
	im = startImport(to, from.Addr(), "--flush", "--no-undo", "--max-recheck", "1ns")
	im.await("Ready")
	to.redisCLI(0, "INCR small\n")
	mustLines(from, "INCR small", "APPEND large z")
	im.Signal(syscall.SIGUSR1)
	im.await("1 keys were applied but not verified", `key "large" in database 0 was not verified`, "[OK]", "1 key not verified")
	require.True(t, fmt.Sprint(contentsOf(t, from)) == fmt.Sprint(contentsOf(t, to.Nodes...)), "the pause repairs the small key")
}

func testRecheckScansOnlyForUnrecordedChanges(t *testing.T, to *grid) {
	from := startPeer(t, proc.Redis(t))
	mustLines(from, "MSET early 1 late 1 idle 1")
	im := startImport(to, from.Addr())
	im.await("Ready")
	to.redisCLI(0, "INCR early\nINCR late\n")
	// The long names fill the record of changed keys. One script for all of them could block the source until the import reconnects.
	eachLongName := func(command string) {
		for i := range 64 {
			from.MustReply(command, fmt.Sprint(strings.Repeat("k", 1<<20), i))
		}
	}
	mustLines(from, "INCR early")
	eachLongName("INCR")
	mustLines(from, "INCR late")
	eachLongName("DEL")
	im.Signal(syscall.SIGUSR1)
	im.await(`key "early" differs`, `key "late" differs`, "2 repaired, 2 rechecked", "[OK]")
	require.NotContains(t, im.Out.String(), "not all keys were verified")
}

func testImportCopiesBusyKeysWhoseCommandsDiffer(t *testing.T, to *grid) {
	from := startPeer(t, laterPeer(t, "valkey"), "--loadmodule", buildModule(t, "textjson"))
	writeSeeded(t, dial(from), "%d", 1, []string{`JSON.SET doc $.a {"b":1}`})() // the module ignores the path
	im := startImport(to, from.Addr(), "--cutover")
	im.await(`key "doc" differs`, "[OK]")
	require.Equal(t, map[string]string{"doc": `{"b":1} expires -1`}, contentsOf(t, to.Nodes...))
}

func testImportFindsChangesOfFailedCommands(t *testing.T, to *grid) {
	from := startPeer(t, laterPeer(t, "valkey"), "--loadmodule", buildModule(t, "textjson"))
	mustLines(from, "JSON.SET doc $ 1")
	im := startImport(to, from.Addr())
	im.await("Ready")
	require.Contains(t, from.Do("JSON.ARRINSERT", "doc", "$", "2", "0"), "out of bounds")
	im.Signal(syscall.SIGUSR1)
	im.await(`key "doc" differs`, "[OK]")
	require.Equal(t, map[string]string{"doc": "2 expires -1"}, contentsOf(t, to.Nodes...))
}

func testImportReplaysCommonModuleCommands(t *testing.T, to *grid) {
	from := startPeer(t, proc.Binary())
	mustLines(from, `JSON.SET j $ {"n":1,"a":[]}`, "BF.ADD bf a", "CF.ADD cf a")
	im := startImport(to, disguise(t, from))
	im.await("Ready")
	mustLines(from, "JSON.NUMINCRBY j $.n 1", "JSON.ARRAPPEND j $.a 1.5", "BF.ADD bf b", "CF.ADD cf b")
	im.Signal(syscall.SIGUSR1)
	im.await("4 commands, 0 recopied, 3 verified, 0 repaired, 3 rechecked", "[OK]")
}

func TestReplicaWarnsOfInexactTypes(t *testing.T) {
	t.Parallel()
	follow := func(from *proc.Node, directives ...string) *proc.Node {
		replica := proc.NewNode(t, append(directives, "--replicaof", "127.0.0.1", strconv.Itoa(from.Port))...).Start()
		replica.AwaitInfo("master_link_status", "up")
		return replica
	}
	ours := startPeer(t, proc.Binary(), "--reported-redis-version", "8.8.0")
	mustLines(ours, "VADD v VALUES 2 1 0 e", "JSON.SET j $ 1", "ACL SETUSER replica on >secret +ping +psync +replconf")
	exact := follow(ours, "--masteruser", "replica", "--masterauth", "secret")
	ours.Await("is identified", func() bool { return strings.Contains(ours.Do("INFO", "commandstats"), "cmdstat_hello:calls=2") })
	exact.AwaitInfo("slave_inexact_types", "")

	redis := startPeer(t, proc.PinnedRedis(t))
	mustLines(redis, "ACL SETUSER replica on >secret +ping +psync +replconf")
	replica := follow(redis, "--masteruser", "replica", "--masterauth", "secret", "--appendonly", "no") // it resumes from a snapshot
	mustLines(redis, "VADD v VALUES 2 1 0 e")
	replica.AwaitInfo("slave_inexact_types", "vectorset")

	mustLines(replica, "SAVE")
	replica.Kill()
	replica.Start().AwaitInfo("slave_inexact_types", "vectorset")
	require.Equal(t, "1", redis.Info("sync_full"))

	payload := redis.MustReply("DUMP", "v").Text()
	mustLines(redis, "DEL v")
	replica = follow(redis)
	redis.MustReply("RESTORE", "v", 0, payload)
	replica.AwaitInfo("slave_inexact_types", "vectorset")

	mustLines(redis, "DEL v")
	replica = follow(redis, "--masteruser", "replica", "--masterauth", "secret")
	mustLines(redis, "ACL SETUSER replica resetpass", "VADD v VALUES 2 1 0 e") // the replica cannot identify the primary
	replica.AwaitInfo("slave_inexact_types", "vectorset")

	valkey := startPeer(t, laterPeer(t, "valkey"), "--loadmodule", buildModule(t, "textjson"))
	mustLines(valkey, "JSON.SET account $ [25000000000000000001]", "SAVE")
	for hide, key := range map[string]string{"no": `"account"`, "yes": `"*redacted*"`} {
		replica = follow(valkey, "--hide-user-data-from-log", hide)
		replica.AwaitInfo("slave_inexact_types", "ReJSON-RL")
		replica.Await("warns", func() bool { return strings.Contains(replica.Out.String(), "Keys of type ReJSON-RL may differ") })
		replica.AwaitOutput(key + " in database 0 is not loaded exactly")
	}
	out, err := proc.Run(proc.Binary(), "cluster", "verify-backup", valkey.Path("dump.rdb"))
	require.NoError(t, err, out)
	require.Contains(t, out, `"account" in database 0 is not restored exactly`)
	require.Empty(t, exact.Info("slave_inexact_types"))
}

func TestTemplateHashesInAnAOFAndFromAPrimary(t *testing.T) {
	t.Parallel()
	noChecksum := strings.Repeat("\x00", 8)
	snapshot := "REDIS0015\xf2\x07\x01\x01f\xfe\x00\x20\x05saved\x07\x01a\xff" + noChecksum
	stream := string(resp.AppendCommandStrings(nil, "RESTORE", "logged", "0", "\x1f\x01\x01\x01f\x01b\x0f\x00"+noChecksum, "REPLACE"))
	primary, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer primary.Close()
	go func() {
		conn, err := primary.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		r := resp.NewReader(conn, resp.ReadLimits{})
		for v, err := r.ReadValue(); err == nil; v, err = r.ReadValue() {
			if line := strings.Join(v.Texts(), " "); strings.HasPrefix(line, "PSYNC") {
				fmt.Fprintf(conn, "+FULLRESYNC %040d 0\r\n$%d\r\n%s%s", 1, len(snapshot), snapshot, stream)
				<-t.Context().Done()
			} else {
				fmt.Fprint(conn, "+OK\r\n")
			}
		}
	}()
	replica := proc.NewNode(t, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Addr().(*net.TCPAddr).Port))
	restarted := proc.NewNode(t, "--appendonly", "yes")
	restarted.WriteFile("appendonly.aof", snapshot+stream)
	for _, n := range []*proc.Node{replica, restarted} {
		n.Start().Await("has both keys", func() bool { return n.Do("DBSIZE") == "2" })
		mustLines(n, "REPLICAOF NO ONE")
		require.Equal(t, map[string]string{"saved": "map[f:a] expires -1", "logged": "map[f:b] expires -1"}, contentsOf(t, n))
	}
}
