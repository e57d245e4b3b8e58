//go:build integration

package oneserver

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The keys a, b and c are on different shards.
func TestMembersKeepTheirTimesAcrossShards(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	for _, call := range []string{
		"SADDEX a PXAT 4102444800001 MEMBERS 3 x y z => 1", "SADD a plain => 1", "SADDEX b PXAT 4102444800002 MEMBERS 2 y plain => 1",
		"SUNIONSTORE c a b => 4", "SPEXPIRETIME c MEMBERS 3 x y plain => [4102444800001 4102444800002 4102444800002]",
		"SINTERSTORE c b a => 2", "SPEXPIRETIME c MEMBERS 2 y plain => [4102444800001 4102444800002]",
		"SMOVE a b x => 1", "SMOVE a b y => 1", "SMOVE a b plain => 1", "SPEXPIRETIME b MEMBERS 3 x y plain => [4102444800001 4102444800001 -1]",
		"EVAL redis.call('SADDEX',KEYS[1],'PXAT',4102444800003,'MEMBERS',1,'s')return(redis.call('SPERSIST',KEYS[2],'MEMBERS',1,'x')) 2 a b => [1]",
		"RENAME a c => OK", "SPEXPIRETIME c MEMBERS 2 s z => [4102444800003 4102444800001]", "SPEXPIRETIME b MEMBERS 1 x => [-1]",
	} {
		line, want, _ := strings.Cut(call, " => ")
		require.Equal(t, want, c.at(0).Do(strings.Fields(line)), line)
	}
}

func TestExpiringMembersNeedThisReleaseOnAllNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	c.at(0).Must("SADDEX", "a", "EX", 9999, "MEMBERS", 1, "x")
	payload := c.at(0).Must("DUMP", "a")
	c.at(0).Must("DEL", "a")
	c.Program = proc.PreviousRelease(t)
	c.Join(c.newNode().Start(), c.Nodes[0])
	c.AwaitAll("the level", func(n *proc.Node) bool { return n.ClusterInfo("cluster_feature_level") == "5" })
	for _, argv := range [][]string{
		strings.Fields("SADDEX a EX 9 MEMBERS 1 x"), {"RESTORE", "a", "0", payload},
		strings.Fields("EVAL return(redis.call('SADDEX',KEYS[1],'EX',9,'MEMBERS',1,'x')) 2 a b"),
	} {
		require.Contains(t, c.at(0).Do(argv), "needs a release after", argv[0])
	}
	require.Equal(t, "1", c.at(0).Do("SADD", "a", "x"))
	require.Equal(t, "1", c.at(0).Do("SMOVE", "a", "b", "x"))
}

func TestRestoreDeletesNothingIfAMemberLacksThisRelease(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	backUp := func() string {
		dir := filepath.Join(t.TempDir(), "backup")
		c.Tool("backup", c.Nodes[0].Addr(), dir)
		return dir
	}
	c.at(0).Must("SET", "a", "old")
	plain := backUp()
	c.at(0).Must("SADDEX", "b", "EX", 9999, "MEMBERS", 1, "x")
	expiring := backUp()
	c.at(0).Must("DEL", "b")
	c.at(0).Must("SET", "a", "new")
	c.at(0).Must("BLESS", "SET", "a", "NO-EVICT")
	blessed := backUp()

	current := c.Program
	c.Program = proc.PreviousRelease(t)
	c.Join(c.newNode().Start(), c.Nodes[0])
	c.Program = current
	c.AwaitAll("the level", func(n *proc.Node) bool { return n.ClusterInfo("cluster_feature_level") == "5" })
	restore := func(dir, flag string) string {
		return c.ToolFails("restore", c.Nodes[0].Addr(), dir, "--flush", "--undo-dir", t.TempDir(), flag)
	}
	require.Contains(t, restore(expiring, "--dry-run"), "the backup has blessed keys or expiring set members")
	require.Contains(t, restore(blessed, "--yes"), "the backup has blessed keys or expiring set members")
	require.Contains(t, restore(plain, "--yes"), "the copy for a rollback has blessed keys")
	require.Equal(t, "new", c.at(0).Do("GET", "a"))
	require.Contains(t, c.at(0).Do("BLESS", "SCAN", 0, "NO-EVICT"), "needs a release after")
}
