//go:build memory

package busy_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
)

// toolCell runs a tool on a full cluster with a cache database, under a flood of writes to that cache. The tool must succeed without
// --ignore-capacity, every protected key must survive, and the cluster must end up healthy.
type toolCell struct {
	name                     string
	shards, replicas, spares int
	backlog                  bool     // the last primary has a queue that takes 45% of its maxmemory
	tolerated                []string // the errors that the flood may get
	sampled                  bool     // CI runs it
	run                      func(c *fullCluster)
}

var toolCells = []toolCell{
	{name: "check", shards: 2, run: func(c *fullCluster) {
		require.NotContains(c.T, c.run("status"), "DOWN")
		c.run("fix", "--yes")
	}},
	{name: "backup-and-restore", shards: 2, run: restoreOwnBackup},
	{name: "restore-replace", shards: 2, sampled: true, run: restoreBesideTheCache},
	{name: "restore-into-database", shards: 2, sampled: true, run: restoreASecondCache},
	{name: "restore-lost-slots", shards: 2, run: restoreDeletedKeys},
	{name: "restore-time", shards: 2, run: restoreToATime},
	{name: "standby", shards: 2, tolerated: []string{"READONLY"}, run: followAndPromote},
	{name: "import", shards: 2, run: importASecondServer},
	{name: "reshard", shards: 2, backlog: true, run: func(c *fullCluster) {
		from := c.otherPrimary()
		clustertest.Reshard(c.Cluster, from, c.entry, c.entry.View(from).Slots.Len()-1)
		c.run("rebalance", "--yes")
	}},
	{name: "drain", shards: 3, backlog: true, sampled: true, run: func(c *fullCluster) {
		leaving := c.otherPrimary()
		c.run("del-node", leaving.ID, "--drain", "--yes")
		c.Stop(leaving)
	}},
	{name: "scale", shards: 2, spares: 1, run: func(c *fullCluster) {
		c.run("scale", "--shards", 3, "--replicas", 0, "--yes")
		c.requireEqualShares(3)
	}},
	{name: "shape-grow", shards: 2, spares: 1, sampled: true, run: func(c *fullCluster) {
		c.run("shape", "--shards", 3, "--replicas", 0, "--wait", "settled", "--yes")
		c.requireEqualShares(3)
	}},
	{name: "shape-shrink", shards: 2, backlog: true, sampled: true, run: func(c *fullCluster) {
		c.run("shape", "--shards", 1, "--replicas", 0, "--retire", c.otherPrimary().ID, "--wait", "settled", "--yes")
		c.requireEqualShares(1)
	}},
	{name: "add-node", shards: 2, run: func(c *fullCluster) {
		c.Directives = c.Directives[:len(c.Directives)-len(c.Nodes)-1] // without the seeds, so that the node does not join by itself
		added := c.NewNode().Start()
		c.Tool("add-node", added.Addr(), c.entry.Addr(), "--replica-of", c.entry.ID, "--yes")
		c.AwaitReplicating(added, c.entry)
	}},
	{name: "failover", shards: 2, replicas: 1, run: func(c *fullCluster) {
		c.run("failover", c.ReplicaOf(c.otherPrimary()).ID, "--yes")
	}},
	{name: "prepare-stop", shards: 2, replicas: 1, run: func(c *fullCluster) {
		stopping := c.otherPrimary()
		c.Tool("prepare-stop", stopping.Addr(), "--linger", "0")
		stopping.Restart()
	}},
	{name: "rolling-restart", shards: 2, replicas: 1, run: restartAPrimary},
}

// runToolCells adds the cells TOOL/full-cache to the matrix.
func runToolCells(t *testing.T) {
	for _, cell := range toolCells {
		if sample.Enabled() && !cell.sampled {
			continue
		}
		t.Run(cell.name+"/full-cache", func(t *testing.T) {
			if !*full {
				t.Parallel()
			}
			c := newEmptyCluster(t, cell.shards, cell.replicas, cell.spares)
			c.protect("session:", sessionCount)
			if cell.backlog {
				c.addBacklog(c.otherPrimary())
			}
			c.flood(cell.tolerated...)
			cell.run(c)
			c.AwaitHealthy(c.entry)
			c.stopFlood()
			c.requireKeys(0, c.protected)
		})
	}
}

func (c *fullCluster) requireEqualShares(shards int) {
	primaries := c.primaries()
	require.Len(c.T, primaries, shards)
	for _, n := range primaries {
		require.InDelta(c.T, 16384/shards, c.entry.View(n).Slots.Len(), 3)
	}
}

type restored struct{ Keys, Evicted int }

func (c *fullCluster) restore(args ...any) (r restored) {
	out := c.run("restore", proc.Words(args...), "--yes", "--json")
	require.NoError(c.T, json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&r), out)
	return r
}

func restoreOwnBackup(c *fullCluster) {
	dir := filepath.Join(c.T.TempDir(), "backup")
	c.run("backup", dir, "--max-pause", "10s")
	c.Tool("verify-backup", dir)
	require.GreaterOrEqual(c.T, c.restore(dir, "--replace").Keys, sessionCount)
	require.GreaterOrEqual(c.T, c.restore(dir, "--flush").Keys, sessionCount)
}

func restoreBesideTheCache(c *fullCluster) {
	const jobs = shardMemory / keyBytes // half of the cluster's memory
	require.Equal(c.T, restored{Keys: jobs}, c.restore(saveServer(c.T, c.protected, "job:", jobs), "--replace"))

	refused := saveServer(c.T, map[string]string{}, "other:", jobs)
	require.Contains(c.T, c.ToolFails("restore", c.entry.Addr(), refused, "--replace", "--yes"), "Nothing was changed")
}

// The file is larger than the cluster, and all its keys can be evicted.
func restoreASecondCache(c *fullCluster) {
	const keys = 3 * shardMemory / keyBytes
	model := map[string]string{}
	r := c.restore(saveServer(c.T, model, "session:", keys), "--into-database", cacheDB, "--replace")
	c.stopFlood()
	require.Equal(c.T, keys, r.Keys+r.Evicted)
	require.Less(c.T, r.Keys, 2*shardMemory/keyBytes)
	var left int
	for key := range model {
		if c.entry.DoIn(cacheDB, "EXISTS", key) == "1" {
			left++
		}
		if left == 10 {
			return
		}
	}
	c.T.Error("the file's keys are not in the cache database")
}

func restoreDeletedKeys(c *fullCluster) {
	dir := filepath.Join(c.T.TempDir(), "backup")
	c.run("backup", dir, "--max-pause", "10s")
	require.NoError(c.T, c.send(0, []string{"FLUSHDB"})[0].Err())
	require.GreaterOrEqual(c.T, c.restore(dir, "--lost-slots", "0-16383").Keys, sessionCount)
}

// archive starts an archiver, and returns its location once it has a base.
func (c *fullCluster) archive() string {
	dir := filepath.Join(c.T.TempDir(), "archive")
	c.background("saved the base", "backup", dir, "--follow", "--max-pause", "10s")
	return dir
}

func (c *fullCluster) newCopy() *fullCluster {
	return newEmptyCluster(c.T, len(c.primaries()), 0, 0)
}

func restoreToATime(c *fullCluster) {
	dir, target := c.archive(), c.newCopy()
	c.Await("a restorable time", func() bool {
		_, err := proc.Run(proc.Binary(), "cluster", "restore", target.entry.Addr(), dir, "--time", "latest", "--dry-run")
		return err == nil
	})
	target.restore(dir, "--time", "latest")
	target.requireKeys(0, c.protected)
}

func followAndPromote(c *fullCluster) {
	dir, standby := c.archive(), c.newCopy()
	standby.background("following", "restore", dir, "--follow", "--yes")
	for i := range 3 {
		key := fmt.Sprint("marker", i, ":")
		c.protect(key, 1)
		c.Await("the standby follows", func() bool { return standby.send(0, []string{"EXISTS", key + "0"})[0].Int == 1 })
		standby.run("check")
	}
	standby.run("promote", dir, "--from", c.entry.Addr(), "--yes")
	standby.requireKeys(0, c.protected)
}

// An import needs the whole cluster. Beside the flood, it refuses, and its advice works.
func importASecondServer(c *fullCluster) {
	source, model := proc.NewNodeOf(c.T, proc.Redis(c.T), "--save", "", "--repl-diskless-sync-delay", "0").Start(), map[string]string{}
	source.Send(setKeys(model, "job:", sessionCount)...)
	source.Must("SAVE")
	command := []string{"import", c.entry.Addr(), "--from", source.Addr(), "--cutover", "--max-pause", "10s", "--yes"}
	require.Contains(c.T, c.ToolFails(command...), "--into-database")
	c.restore(source.Path("dump.rdb"), "--into-database", 2)
	c.requireKeys(2, model)
	c.requireKeys(0, c.protected)

	c.stopFlood()
	c.Tool(append(command, "--flush")...)
	c.protected = model
}

// The tool's command creates a file, and the test then restarts the node.
func restartAPrimary(c *fullCluster) {
	n, request := c.otherPrimary(), filepath.Join(c.T.TempDir(), "restart")
	script := fmt.Sprintf("touch %[1]q.begun; until [ -e %[1]q.done ]; do sleep 0.1; done", request)
	tool := c.background("restarting", "rolling-restart", "--only", n.Addr(), "--exec", script, "--yes")
	c.Await("the tool's command", func() bool { return os.Remove(request+".begun") == nil })
	n.Restart()
	require.NoError(c.T, os.WriteFile(request+".done", nil, 0o600))
	require.Zero(c.T, tool.Code(proc.Patience))
}
