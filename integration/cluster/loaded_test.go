package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// alone writes keys with a server that is in no cluster, and ends it. Its RDB file is in dir then.
func alone(t *testing.T, dir string, port int, keys ...string) {
	p := start(t, dir, port, "--save", "3600 1")
	for _, k := range keys {
		require.Equal(t, "OK", p.try("SET", k, "of "+k))
	}
	p.try("SHUTDOWN")
	require.Equal(t, 0, p.Code(20*time.Second))
}

// The data of a single server are served when it is put into cluster mode: it has the slots of its keys.
func TestALoneServersKeysBringTheirSlots(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), proc.FreePort(t)
	alone(t, dir, port, "a", "b", "c")
	p := start(t, dir, port, "--cluster-enabled", "yes", "--cluster-require-full-coverage", "no")
	p.eventually(patience, "three slots", func() bool { return p.cluster("cluster_slots_assigned") == "3" })
	for _, k := range []string{"a", "b", "c"} {
		p.eventually(patience, "serves "+k, func() bool { return p.try("GET", k) == "of "+k })
	}
	assert.Equal(t, "-CLUSTERDOWN Hash slot not served", p.try("GET", "d"))
	assert.Equal(t, fmt.Sprintf("-ERR Slot %d is already busy", slot.OfString("a")), p.try("CLUSTER", "ADDSLOTS", slot.OfString("a")))
}

// Those of slots that other nodes have are kept until they are moved there, as Redis' guide to bringing data into a cluster has it.
func TestKeysOfOthersSlotsWaitForFix(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", "1000")
	g.formOurs(0)
	a, b := g.nodes[0], g.nodes[1]
	mine, others := ownedKey(t, a), ownedKey(t, b)
	a.try("SHUTDOWN", "NOSAVE")
	a.Code(20 * time.Second)
	state, err := os.ReadFile(filepath.Join(a.dir, "nodes.conf"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(filepath.Join(a.dir, "nodes.conf")))
	alone(t, a.dir, a.port, mine, others)
	require.NoError(t, os.WriteFile(filepath.Join(a.dir, "nodes.conf"), state, 0o644))
	a.launch()
	a.eventually(patience, "serves again", func() bool { return a.try("GET", mine) == "of "+mine })
	assert.Contains(t, a.try("CLUSTER", "NODES"), fmt.Sprintf("[%d-<-%s]", slot.OfString(others), b.id()))
	assert.Equal(t, "2", a.try("DBSIZE"))

	out := g.run(binary, "cluster", "fix", b.addr(), "--yes")
	assert.Contains(t, out, "1 keys moved")
	assert.Equal(t, "of "+others, b.try("GET", others))
	assert.Equal(t, "1", a.try("DBSIZE"))
	assert.False(t, strings.Contains(a.try("CLUSTER", "NODES"), "["))
}
