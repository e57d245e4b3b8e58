//go:build integration

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

// inSession runs commands, separated by semicolons, on one connection and returns the last reply. @ stands for the tag of slot 0.
func inSession(p *proc.Node, commands string) (reply string) {
	c := dial(p)
	defer func() { _ = c.Close() }()
	for line := range strings.SplitSeq(strings.ReplaceAll(commands, "@", inSlot0("")), ";") {
		v, err := c.Do(p.T.Context(), words(line)...).Result()
		reply = fmt.Sprint(v)
		if err != nil {
			reply = "-" + err.Error()
		}
	}
	return reply
}

// stringsOf returns the string values of the first four databases.
func stringsOf(nodes ...*proc.Node) map[string]string {
	all := map[string]string{}
	for _, p := range nodes {
		for db := range 4 {
			in := fmt.Sprintf("READONLY; SELECT %d;", db)
			for key := range strings.FieldsSeq(strings.Trim(inSession(p, in+"KEYS *"), "[]")) {
				all[fmt.Sprint(db, " ", key)] += inSession(p, in+"GET "+key)
			}
		}
	}
	return all
}

func TestScriptOnAReplicaDoesNotReadAKeyThatMayHaveMigrated(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1, "--cluster-databases", "2")
	m.open()
	replica := m.ReplicaOf(m.source)
	replica.Await("redirects a missing key", func() bool { return strings.HasPrefix(inSession(replica, "READONLY; GET @absent"), "-ASK") })
	replica.Await("has the key", func() bool { return inSession(replica, "READONLY; GET @moved") == "old" })
	require.Contains(t, inSession(replica, "READONLY; EVAL_RO redis.call('SELECT',1)return(redis.call('GET',KEYS[1])) 1 @moved"), "rehashing")
}

func TestDatabasesSurviveMigrationAndRestore(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--cluster-databases", "4", "--appendonly", "yes")
	door, dir := m.source.Addr(), filepath.Join(t.TempDir(), "backup")
	require.Equal(t, "OK", inSession(m.source, "FLUSHALL; SELECT 1; SET @k one; SELECT 3; MSET @k three @other x"))
	want := stringsOf(m.source)
	require.Len(t, want, 3)
	require.Contains(t, m.source.Do("CLUSTER", "SETSLOT", 0, "NODE", m.target.ID), "still hold keys")
	require.Equal(t, "OK", inSession(m.source, "SELECT 2; SET @k deleted"))

	m.open()
	for commands, reply := range map[string]string{
		"MULTI; SELECT 1; GET @k; EXEC":                                        "[OK one]",
		"SELECT 1; MULTI; SELECT 0; SET @k x; EXEC":                            "-ASK",
		"SELECT 1; MOVE @k 0":                                                  "-TRYAGAIN",
		"SELECT 1; COPY @k @k REPLACE DB 3":                                    "-TRYAGAIN",
		"SELECT 1; EVAL redis.call('MOVE',KEYS[1],0) 1 @k":                     "-ERR",
		"SELECT 1; EVAL redis.call('SELECT',0)redis.call('INCR',KEYS[1]) 1 @k": "-ERR",
	} {
		require.Contains(t, inSession(m.source, commands), reply, commands)
	}
	// The target gets a copy that the source then deletes, which leaves only a tombstone in database 2.
	m.db = 2
	m.interrupt("k")()
	require.Equal(t, "deleted", inSession(m.target, "SELECT 2; ASKING; GET @k"))
	require.Equal(t, "1", inSession(m.source, "SELECT 2; DEL @k"))
	require.Contains(t, inSession(m.source, "GET @k"), "-ASK")
	m.Tool("backup", door, dir)
	m.Tool("fix", door, "--yes")
	require.Equal(t, want, stringsOf(m.target))

	m.Tool(clustertest.ReshardArgs(m.target, m.source, 1)...)
	require.Equal(t, want, stringsOf(m.source))
	awaitClean(m.target)
	require.NotContains(t, m.target.Do("INFO", "keyspace"), "keys=")

	require.Contains(t, m.ToolFails("restore", door, dir, "--yes"), "it has 3 keys")
	require.Contains(t, m.Tool("restore", door, dir, "--yes", "--flush"), "[OK] 3 keys")
	m.restartWith(m.source)
	require.Equal(t, want, stringsOf(m.Nodes...))

	small := m.Nodes[2]
	m.restartWith(small, "--cluster-databases", "1")
	require.Contains(t, m.ToolFails("restore", door, dir, "--yes", "--flush"), "cluster-databases is too low")
	require.Contains(t, m.ToolFails(clustertest.ReshardArgs(m.source, small, 1, "--key-by-key")...), "cluster-databases is too low")
	m.target = small
	m.export(1 << 30)
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "cluster-databases is too low")
	awaitClean(m.source)
	awaitClean(small)
	m.open()
	m.db = 3
	require.Contains(t, m.migrate(small.Port, proc.Patience, "k"), "SELECT is not allowed")
	require.Equal(t, "0", small.Do("DBSIZE"))
	require.Equal(t, want, stringsOf(m.source))
}

func (m *slotMove) restartWith(p *proc.Node, directives ...string) {
	p.Do("SHUTDOWN")
	p.Code(proc.Patience)
	p.Directives = append(p.Directives, directives...)
	p.Start()
	m.awaitServing(p)
	m.AwaitReady()
}

func TestReplicaNeedsAllDatabasesAndCanDetach(t *testing.T) {
	quiet.Require(t) // it shortens the node timeout with CONFIG SET
	t.Parallel()
	m := newSlotMove(t, 0, "--cluster-databases", "4")
	require.Equal(t, "OK", inSession(m.source, "FLUSHALL; SELECT 3; SET @k snapshot"))
	replica := newGrid(t, 1, "--appendonly", "yes").Nodes[0]
	mustLines(replica, fmt.Sprint("CLUSTER MEET 127.0.0.1 ", m.source.Port))
	follow := func() {
		replica.Await("a replica", func() bool { return replica.Do("CLUSTER", "REPLICATE", m.source.ID) == "OK" })
	}
	follow()
	replica.Await("refused", func() bool { return strings.Contains(replica.Out.String(), "4 on the primary but only 1") })
	replica.Kill()
	replica.Directives = append(replica.Directives, "--cluster-databases", "4")
	replica.Start()
	replica.AwaitCaughtUp(m.source)
	require.Equal(t, "1", inSession(m.source, "SELECT 1; SET @k stream; MOVE @k 2"))
	replica.Await("has both", func() bool {
		return inSession(replica, "READONLY; MULTI; SELECT 2; GET @k; SELECT 3; GET @k; EXEC") == "[OK stream OK snapshot]"
	})

	mustLines(replica, "SAVE", "CLUSTER REPLICATE NO ONE")
	empty := func() bool { return !strings.Contains(replica.Do("INFO", "keyspace"), "keys=") }
	replica.Await("empty", empty)
	m.source.Await("has no replica", func() bool { return m.source.Do("CLUSTER", "REPLICAS", m.source.ID) == "[]" })
	replica.Do("SHUTDOWN", "NOSAVE")
	replica.Code(proc.Patience)
	replica.Start()
	require.True(t, empty())

	follow()
	replica.AwaitCaughtUp(m.source)
	mustLines(replica, "CONFIG SET cluster-replica-no-failover yes")
	m.source.Kill()
	mustLines(replica, "CONFIG SET cluster-node-timeout 1000")
	replica.Await("sees the failure", func() bool {
		return strings.Contains(replica.Do("CLUSTER", "NODES"), "master,fail") && replica.Info("master_link_status") == "down"
	})
	require.Contains(t, replica.Do("CLUSTER", "REPLICATE", "NO", "ONE"), "only copy")
}

func TestImportKeepsDatabases(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3, "--cluster-databases", "4")
	to.formOurs(0)
	require.Equal(t, "OK", inSession(from, "MSET a 0 b 0; SELECT 1; MSET a 1 b 1 c 1; SELECT 2; MSET a 2 z 2"))
	im := startImport(to, from.Addr())
	im.await("Ready")
	require.Equal(t, "1", inSession(from, "SELECT 1; INCR a; MOVE b 3; RENAME c d; COPY a e DB 0; SELECT 2; FLUSHDB; INCR a"))
	require.Equal(t, "OK", inSession(to.Nodes[0], "SELECT 1; SET @extra 1"))
	im.verifyAndCutOver()
	require.Contains(t, im.Out.String(), " 1 repaired")
	require.Equal(t, stringsOf(from), stringsOf(to.Nodes...))
}

func TestClusterScanMissesNoKeyOfAMigratingSlot(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	c, missing := m.client(), map[string]bool{inSlot0("moved"): true, inSlot0("deleted"): true, inSlot0("changed"): true}
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprint(i))
		for _, key := range []string{names[i], inSlot0(names[i])} {
			require.NoError(t, c.Set(t.Context(), key, 1, 0).Err())
			missing[key] = true
		}
	}
	m.open()
	for cursor, step := "0", 0; step == 0 || cursor != "0"; step++ {
		require.Less(t, step, 1000)
		if step < 40 {
			require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, names[4*step:4*step+4]...))
		}
		page, err := c.Do(t.Context(), "CLUSTERSCAN", cursor).Slice()
		require.NoError(t, err)
		cursor = page[0].(string)
		for _, key := range page[1].([]any) {
			delete(missing, key.(string))
		}
	}
	require.Empty(t, missing)
}
