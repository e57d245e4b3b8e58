//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// ours starts n nodes without zones.
func ours(t *testing.T, n int) []*proc.Node {
	return proc.NewCluster(t, "--cluster-node-timeout", "5000", "--save", "").StartNodes(n)
}

func TestNodesComeAndGo(t *testing.T) {
	t.Parallel()
	nodes := ours(t, 6)
	first, fourth, fifth := nodes[0].Addr(), nodes[3].Addr(), nodes[4].Addr()
	must(t, "cluster", "create", "--yes", first, nodes[1].Addr(), nodes[2].Addr())
	for i := range 200 {
		key := fmt.Sprintf("key:%d", i)
		nodes[int(slot.OfString(key))*3/slot.Count].Must("SET", key, "v")
	}

	code, _, errs := sextant("", "cluster", "add-node", fourth, first)
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "there is no terminal to ask on")
	code, _, errs = sextant("", "cluster", "add-node", nodes[1].Addr(), first, "--yes")
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "is already a node of this cluster")
	nodes[3].MustRetry("CLUSTER", "ADDSLOTS", "1")
	code, _, errs = sextant("", "cluster", "add-node", fourth, first, "--yes")
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "1 preflight check failed, nothing was changed")
	assert.Contains(t, errs, "is not empty: it has 1 slots assigned")
	nodes[3].MustRetry("CLUSTER", "DELSLOTS", "1")

	out, _ := must(t, "cluster", "add-node", fourth, first, "--yes")
	assert.Contains(t, out, "as a primary without slots")
	assert.Contains(t, out, "sextant cluster rebalance "+first+" --use-empty-masters")
	id := nodes[3].MustRetry("CLUSTER", "MYID")
	must(t, "cluster", "reshard", first, "--to", id, "--slots", "300", "--yes")
	out, _ = must(t, "cluster", "add-node", fifth, first, "--yes", "--json", "--replica-of", id)
	var res nodeList
	require.NoError(t, json.Unmarshal([]byte(out), &res), out)
	assert.Equal(t, []session.Node{{Addr: fifth, ID: nodes[4].MustRetry("CLUSTER", "MYID"), Role: "replica", Primary: fourth}}, res.Nodes)
	assert.Equal(t, nodes[3].MustRetry("DBSIZE"), nodes[4].MustRetry("DBSIZE"), "it has the data")
	out, _ = must(t, "cluster", "add-node", nodes[5].Addr(), first, "--yes", "--replica")
	assert.NotContains(t, out, "as a replica of "+fourth, "that one has a replica")
	must(t, "cluster", "check", first)

	code, _, errs = sextant("", "cluster", "del-node", first, id, "--yes")
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "serves 299 slots")
	assert.Contains(t, errs, "rebalance "+first+" --weight "+id+"=0")
	must(t, "cluster", "rebalance", first, "--yes", "--weight", id+"=0")
	_, errs = must(t, "cluster", "del-node", first, id, "--yes")
	assert.Contains(t, nodes[3].MustRetry("CLUSTER", "INFO"), "cluster_known_nodes:1\r\n")
	assert.NotEqual(t, id, nodes[3].MustRetry("CLUSTER", "MYID"))
	assert.NotContains(t, nodes[4].MustRetry("CLUSTER", "NODES"), id)
	if strings.Contains(errs, fifth+" becomes a replica") { // unless it moved by itself to a primary without a replica, as orphans do
		assert.Contains(t, nodes[4].MustRetry("INFO", "replication"), "role:slave")
	}

	nodes[5].Kill()
	gone := nodes[5].Addr()
	code, _, errs = sextant("", "cluster", "del-node", first, gone)
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "it is unreachable, so it is not reset")
	out, _ = must(t, "cluster", "del-node", first, gone, "--yes", "--json")
	assert.Contains(t, out, `"reset":false`)
	must(t, "cluster", "add-node", fourth, first, "--yes", "--replica")
	must(t, "cluster", "check", first)
	total := 0
	for _, p := range nodes[:3] {
		n, _ := strconv.Atoi(p.MustRetry("DBSIZE"))
		total += n
	}
	assert.Equal(t, 200, total)
}

func TestFixClosesAndCovers(t *testing.T) {
	t.Parallel()
	nodes := ours(t, 3)
	a, b, c := nodes[0], nodes[1], nodes[2]
	must(t, "cluster", "create", "--yes", a.Addr(), b.Addr(), c.Addr())
	_, errs := must(t, "cluster", "fix", a.Addr(), "--yes")
	assert.Contains(t, errs, "Nothing to fix")
	keys := map[int][]string{} // by slot
	for i := 0; len(keys[100]) < 3 || len(keys[200]) < 3 || len(keys[300]) < 3; i++ {
		key := fmt.Sprint("key", i)
		s := int(slot.OfString(key))
		if (s == 100 || s == 200 || s == 300) && len(keys[s]) < 3 {
			keys[s] = append(keys[s], key)
			a.MustRetry("SET", key, "v")
		}
	}
	// A move that was broken off with one key over there; the target's mark only; a slot that nobody has.
	b.MustRetry("CLUSTER", "SETSLOT", "100", "IMPORTING", a.ID)
	a.MustRetry("CLUSTER", "SETSLOT", "100", "MIGRATING", b.ID)
	a.MustRetry("MIGRATE", "127.0.0.1", b.Port, keys[100][0], "0", proc.Patience.Milliseconds())
	b.MustRetry("CLUSTER", "SETSLOT", "200", "IMPORTING", a.ID)
	a.MustRetry("CLUSTER", "SETSLOT", "300", "MIGRATING", c.ID)
	c.MustRetry("CLUSTER", "DELSLOTS", "16000")

	code, _, errs := sextant("", "cluster", "check", c.Addr())
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "sextant cluster fix closes open slots")
	code, _, errs = sextant("", "cluster", "fix", c.Addr())
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "there is no terminal to ask on; nothing was changed")
	code, out, errs := sextant("yes\n", "cluster", "fix", c.Addr(), "--json")
	require.Equal(t, 0, code, out+errs)
	var res members.Fixed
	require.NoError(t, json.Unmarshal([]byte(out), &res), out)
	assert.ElementsMatch(t, []string{
		c.Addr() + ": assign uncovered slot 16000",
		a.Addr() + " -> " + b.Addr() + ": finish migrating slot 100",
		b.Addr() + ": close slot 200",
		a.Addr() + ": close slot 300",
	}, res.Steps)
	assert.Equal(t, 2, res.Keys)
	must(t, "cluster", "check", a.Addr())
	for _, k := range keys[100] {
		assert.Equal(t, "v", b.MustRetry("GET", k))
	}
	for _, k := range append(keys[200], keys[300]...) {
		assert.Equal(t, "v", a.MustRetry("GET", k))
	}

	// A node that is stopped is waited for, but not for long, and named.
	nodes[1].Freeze()
	defer nodes[1].Signal(syscall.SIGCONT)
	code, out, errs = sextant("", "cluster", "check", a.Addr())
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, ", waiting for "+b.Addr()+": 2 of 3")
	assert.Contains(t, out, "[ERR] "+b.Addr()+" is unreachable: timed out")
	nodes[1].Kill()
	code, _, errs = sextant("", "cluster", "fix", a.Addr(), "--yes")
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "nothing can be fixed: "+b.Addr())
	assert.Contains(t, errs, "Start "+b.Addr())
}

func TestAddNodeContinuesAnInterruptedRun(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--cluster-node-timeout", "5000", "--save", "")
	primary := c.StartNodes(1)[0]
	primary.MustRetry("CLUSTER", "ADDSLOTSRANGE", 0, slot.Count-1)
	primary.MustRetry("SET", "k", "v")
	other := c.Join(c.StartNodes(1)[0], primary)
	replica := c.Join(c.StartNodes(1)[0], primary)
	c.Kill(replica) // between CLUSTER MEET and CLUSTER REPLICATE
	c.Start(replica)
	for range 2 {
		must(t, "cluster", "add-node", replica.Addr(), primary.Addr(), "--yes", "--replica-of", primary.ID)
		require.True(t, replica.Replicates(primary))
		require.Equal(t, "1", replica.MustRetry("DBSIZE"))
	}
	must(t, "cluster", "add-node", other.Addr(), primary.Addr(), "--yes")
	for _, args := range [][]string{{replica.Addr()}, {replica.Addr(), "--replica-of", other.ID}, {primary.Addr(), "--replica"}} {
		code, _, errs := sextant("", append([]string{"cluster", "add-node", args[0], other.Addr(), "--yes"}, args[1:]...)...)
		require.Equal(t, 1, code)
		require.Contains(t, errs, "is already a node of this cluster")
	}
}
