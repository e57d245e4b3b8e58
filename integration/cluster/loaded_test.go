//go:build integration

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// alone writes keys with a server that is in no cluster, and ends it. Its RDB file is in dir then.
func alone(t *testing.T, dir string, keys ...string) {
	p := proc.NewNode(t, "--save", "3600 1", "--appendonly", "no").In(dir).Start()
	for _, k := range keys {
		require.Equal(t, "OK", p.Do("SET", k, "of "+k))
	}
	p.Shutdown()
}

// The data of a single server are served when it is put into cluster mode: it has the slots of its keys.
func TestALoneServersKeysBringTheirSlots(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	alone(t, dir, "a", "b", "c")
	p := proc.NewNode(t, "--cluster-enabled", "yes", "--cluster-require-full-coverage", "no").In(dir).Start()
	p.Await("three slots", func() bool { return p.ClusterInfo("cluster_slots_assigned") == "3" })
	for _, k := range []string{"a", "b", "c"} {
		p.Await("serves "+k, func() bool { return p.Do("GET", k) == "of "+k })
	}
	assert.Equal(t, "-CLUSTERDOWN Hash slot not served", p.Do("GET", "d"))
	assert.Equal(t, fmt.Sprintf("-ERR Slot %d is already busy", slot.OfString("a")), p.Do("CLUSTER", "ADDSLOTS", slot.OfString("a")))
}

// Those of slots that other nodes have are kept until they are moved there, as Redis' guide to bringing data into a cluster has it.
func TestKeysOfOthersSlotsWaitForFix(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", "1000")
	g.formOurs(0)
	a, b := g.Nodes[0], g.Nodes[1]
	mine, others := ownedKey(t, a), ownedKey(t, b)
	a.Do("SHUTDOWN", "NOSAVE")
	a.ExitCode()
	state, err := os.ReadFile(filepath.Join(a.Dir, "nodes.conf"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(filepath.Join(a.Dir, "nodes.conf")))
	alone(t, a.Dir, mine, others)
	require.NoError(t, os.WriteFile(filepath.Join(a.Dir, "nodes.conf"), state, 0o644))
	a.Start()
	a.Await("serves again", func() bool { return a.Do("GET", mine) == "of "+mine })
	assert.Contains(t, a.Do("CLUSTER", "NODES"), fmt.Sprintf("[%d-<-%s]", slot.OfString(others), b.ID))
	assert.Equal(t, "2", a.Do("DBSIZE"))

	out := g.Tool("fix", b.Addr(), "--yes")
	assert.Contains(t, out, "1 keys moved")
	assert.Contains(t, out, "deleted keys reappear")
	assert.Equal(t, "of "+others, b.Do("GET", others))
	assert.Equal(t, "1", a.Do("DBSIZE"))
	assert.False(t, strings.Contains(a.Do("CLUSTER", "NODES"), "["))
}
