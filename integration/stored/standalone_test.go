//go:build integration

package stored

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// dataFiles is the persistence of a standalone server.
type dataFiles []string

var (
	rdbFiles      = dataFiles(snapshots)
	aofFiles      = dataFiles{"--appendonly", "yes"}
	plainAOFFiles = dataFiles{"--appendonly", "yes", "--aof-use-rdb-preamble", "no"}
)

// standaloneData has small values in database 0 and large ones in database 1.
func standaloneData(version, prefix string) *dataset {
	s := &dataset{prefix: prefix}
	for db, size := range []int{small, large} {
		s.write(1, fmt.Sprint("SELECT ", db))
		s.read(fmt.Sprint("SELECT ", db))
		s.addTypes(version, size)
		s.addFieldExpiry(size)
		if atLeast(version, "0.12.0") {
			s.addMemberExpiry(size)
		}
	}
	s.addLibrary(prefix)
	return s
}

// Two vectors of FLOAT32, as words of a command.
const (
	nearVector = "AAAABBBB"
	farVector  = "ZZZAZZZB"
)

func (d dataFiles) write(f *fixture) {
	n := f.server(firstPort, d...).Start()
	base, tail := standaloneData(f.version, "base"), standaloneData(f.version, "tail")
	mustAll(n, base.writes)
	if f.has("0.4.0") {
		mustAll(n, commands("FT.CREATE docs PREFIX 1 doc: SCHEMA title TEXT v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
			"HSET doc:1 title oak v "+nearVector, "HSET doc:2 title elm v "+farVector))
	}
	if slices.Contains(d, "--appendonly") {
		n.MustRetry("BGREWRITEAOF")
		n.AwaitAOF()
	}
	mustAll(n, tail.writes)
	if f.has("0.4.0") {
		n.Must("FT.ALIASADD", "alias", "docs")
	}
	f.record("data", slices.Concat(base.reads, tail.reads), n)
	n.Stop()
}

// read ends with a start on the files that the reading server has rewritten.
func (d dataFiles) read(f *fixture) {
	n := f.server(firstPort, d...)
	for start := range 3 {
		f.compare("data", n.Start())
		if f.has("0.4.0") { // the indexes are built in the background
			n.AwaitReply("[1 doc:1]", "FT.SEARCH", "alias", "oak", "NOCONTENT")
			n.AwaitReply("[1 doc:2]", "FT.SEARCH", "docs", "*=>[KNN 1 @v $q]", "PARAMS", 2, "q", farVector, "NOCONTENT", "DIALECT", 2)
		}
		require.Equal(f.t, fmt.Sprint(start+1), n.DoIn(2, "INCR", "starts"))
		if start == 1 && slices.Contains(d, "--appendonly") {
			n.MustRetry("BGREWRITEAOF")
			n.AwaitAOF()
		}
		n.Stop()
	}
}

func writeChecksums(f *fixture) {
	n := f.server(firstPort, durable...).Start()
	mustAll(n, commands("SET key original", "MULTI", "INCR count", "INCR count", "EXEC"))
	f.record("data", commands("MGET key count"), n)
	n.Kill()
}

func readChecksums(f *fixture) {
	const log = "appendonlydir/appendonly.aof.1.incr.aof"
	n := f.server(firstPort, durable...)
	intact := n.ReadFile(log)
	n.WriteFile(log, strings.Replace(intact, "original", "modified", 1))
	require.NotZero(f.t, n.Launch().ExitCode())
	require.Contains(f.t, n.Out.String(), "checksum")

	n.WriteFile(log, intact)
	for range 2 {
		f.compare("data", n.Start())
		n.Kill()
	}
}

func (f *fixture) replicatedPair() (primary, replica *proc.Node) {
	primary = f.server(firstPort, durable...)
	return primary, f.server(firstPort+1, proc.Words("--appendonly", "yes", "--replicaof", primary.Host, primary.Port)...)
}

func writeResume(f *fixture) {
	primary, replica := f.replicatedPair()
	primary.Start()
	replica.Start().AwaitInfo("master_link_status", "up") // before the first sync, equal offsets prove nothing
	primary.Must("SET", "key", "value")
	replica.AwaitCaughtUp(primary)
	replica.AwaitAOF()
	f.record("data", commands("GET key"), replica)
	primary.Stop()
	replica.Stop()
}

func readResume(f *fixture) {
	primary, replica := f.replicatedPair()
	for range 2 {
		count := primary.Start().Must("INCR", "count")
		replica.Start().AwaitReply(count, "GET", "count")
		f.compare("data", replica)
		require.Zero(f.t, primary.Number("sync_full"))
		primary.Stop()
		replica.Stop()
	}
}

func (f *fixture) serverWithACLFile() *proc.Node {
	return f.server(firstPort, "--aclfile", f.path("users.acl"))
}

const appRules = "on >secret ~app:* &news +@read -keys"

func writeACLFile(f *fixture) {
	f.writeFile("users.acl", "")
	n := f.serverWithACLFile().Start()
	n.Must("ACL", "SETUSER", "app", strings.Fields(appRules), "(+set %W~log:*)")
	n.Must("ACL", "SAVE")
	f.record("users", commands("ACL LIST"), n)
	n.Stop()
}

func readACLFile(f *fixture) {
	n := f.serverWithACLFile()
	for range 2 {
		f.compare("users", n.Start())
		replies := n.Send(commands("AUTH app secret", "SET log:1 v", "SET app:1 v")...)
		require.Equal(f.t, "OK", proc.Text(replies[1]))
		require.ErrorContains(f.t, replies[2].Err(), "NOPERM")
		n.Must("ACL", "SAVE")
		n.Stop()
	}
}

// dirPlaceholder stands for the scenario's directory in a stored configuration file, to which a server writes its absolute path.
const dirPlaceholder = "@SCENARIO@"

func (f *fixture) replaceIn(name, from, to string) {
	f.writeFile(name, strings.ReplaceAll(f.readFile(name), from, to))
}

// configured prepares a node that has only a configuration file.
func (f *fixture) configured(port int, subcommand, file string) *proc.Node {
	return proc.NewNodeAt(f.t, port, f.program, subcommand, f.path(file))
}

func writeConfig(f *fixture) {
	f.writeFile("sextant.conf", fmt.Sprintf("# a comment\nbind 127.0.0.1\nport %d\ndir %q\nmaxmemory 1gb\n", firstPort, f.dir))
	n := f.configured(firstPort, "server", "sextant.conf").Start()
	settings := []string{"maxmemory 300mb", "maxmemory-policy allkeys-lfu", "save 900 1 60 10000", "appendonly yes", "appendfsync always",
		"notify-keyspace-events KEA", "client-output-buffer-limit pubsub 64mb 16mb 90", "hash-max-listpack-entries 64", "timeout 3600",
		"latency-tracking-info-percentiles 50 99.9", `masterauth a "quoted" word`, "repl-backlog-size 4mb", "cluster-node-timeout 7000"}
	if f.has("0.4.0") {
		settings = append(settings, "value-compression yes")
	}
	if f.has("0.9.0") {
		settings = append(settings, "ts-chunk-size-bytes 1024")
	}
	reads := commands("ACL LIST", "GET key")
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, " ")
		n.Must("CONFIG", "SET", name, value)
		reads = append(reads, []string{"CONFIG", "GET", name})
	}
	mustAll(n, commands("ACL SETUSER app "+appRules, "SET key value", "CONFIG REWRITE"))
	n.AwaitAOF()
	f.record("settings", reads, n)
	n.Stop()
	f.replaceIn("sextant.conf", f.dir, dirPlaceholder)
}

func readConfig(f *fixture) {
	f.replaceIn("sextant.conf", dirPlaceholder, f.dir)
	n := f.configured(firstPort, "server", "sextant.conf")
	for range 2 {
		f.compare("settings", n.Start())
		n.Must("CONFIG", "REWRITE")
		n.Stop()
	}
}

const sentinelPort = firstPort + 2

func writeSentinel(f *fixture) {
	primary := f.server(firstPort).Start()
	replica := f.server(firstPort+1, proc.Words("--replicaof", primary.Host, primary.Port)...).Start()
	replica.Await("the link is up", func() bool { return replica.Replicates(primary) })
	f.writeFile("sentinel.conf", fmt.Sprintf("bind 127.0.0.1\nport %d\ndir %q\n", sentinelPort, f.dir))
	sentinel := f.configured(sentinelPort, "sentinel", "sentinel.conf").Start()
	sentinel.MustRetry("SENTINEL", "MONITOR", "main", primary.Host, primary.Port, 1)
	sentinel.MustRetry("SENTINEL", "SET", "main", "down-after-milliseconds", 12345)
	sentinel.Await("the replica is recorded", func() bool { return strings.Contains(f.readFile("sentinel.conf"), "known-replica") })
	f.record("sentinel", commands("SENTINEL MYID", "SENTINEL GET-MASTER-ADDR-BY-NAME main"), sentinel)
	for _, n := range []*proc.Node{sentinel, primary, replica} {
		n.Kill()
	}
	require.NoError(f.t, os.RemoveAll(primary.Dir))
	require.NoError(f.t, os.RemoveAll(replica.Dir))
	f.replaceIn("sentinel.conf", f.dir, dirPlaceholder)
}

// readSentinel starts no other server, so the file is the only source.
func readSentinel(f *fixture) {
	f.replaceIn("sentinel.conf", dirPlaceholder, f.dir)
	sentinel := f.configured(sentinelPort, "sentinel", "sentinel.conf")
	for range 2 {
		f.compare("sentinel", sentinel.Start())
		require.Contains(f.t, sentinel.Must("SENTINEL", "MASTER", "main"), "down-after-milliseconds 12345")
		require.Contains(f.t, sentinel.Must("SENTINEL", "REPLICAS", "main"), fmt.Sprint("127.0.0.1:", firstPort+1))
		sentinel.Must("SENTINEL", "FLUSHCONFIG")
		sentinel.Stop()
	}
}
