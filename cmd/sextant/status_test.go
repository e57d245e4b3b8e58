//go:build integration

package main

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
)

// shardKeys has one key for each of three equal shards.
var shardKeys = []string{"b", "c", "a"}

func (f *fleet) acceptsAllWrites() bool {
	return !slices.ContainsFunc(shardKeys, func(key string) bool {
		return !slices.ContainsFunc(f.Running(), func(n *proc.Node) bool { return n.Do("SET", key, "v") == "OK" })
	})
}

// lose kills the nodes of a verdict and checks its prediction with real writes.
func (f *fleet) lose(status *members.ClusterStatus, v members.Verdict) {
	f.T.Helper()
	for _, n := range status.Nodes {
		if slices.Contains(v.Nodes, n.ID) {
			f.node(n.Addr).Kill()
		}
	}
	if v.OK {
		require.Eventually(f.T, f.acceptsAllWrites, proc.Patience, 50*time.Millisecond, "%+v", v)
		return
	}
	f.awaitStatus(func(s *members.ClusterStatus) bool {
		return s.State == "down" && strings.Contains(strings.Join(s.Problems, " "), "reports the cluster as down")
	})
	proc.Throughout(time.Second, func() { require.False(f.T, f.acceptsAllWrites(), "%+v", v) }) // time for an election
}

func verdictOf(verdicts []members.Verdict, name string) members.Verdict {
	return verdicts[slices.IndexFunc(verdicts, func(v members.Verdict) bool { return v.Name == name })]
}

func TestTolerancePredictsRealKills(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 6, "--cluster-node-timeout", "3000")
	status := f.create(1)
	assert.Regexp(t, `(?s)9 of 9 votes.*node failure: +any node\n.*host failure: +NO\n.*zone failure: +any zone\n.*time: any node\n$`, renderStatus(status))
	watch := proc.Prepare(t, self(t), "cluster", "status", f.Addrs()[0], "--watch", "--interval", "500ms")
	watch.Serve(proc.Patience, func() bool { return strings.Contains(watch.Out.String(), "HEALTHY") })

	f.lose(status, verdictOf(status.Tolerance.Zones, "z0"))
	require.Eventually(t, func() bool { return strings.Contains(watch.Out.String(), "EXCEPT") }, proc.Patience, 50*time.Millisecond, "the watch outlives its entry node")
	watch.Signal(syscall.SIGTERM)
	assert.Zero(t, watch.Code(proc.Patience))

	// The votes have followed the promotion. One shard still has two copies.
	status = f.awaitStatus(func(s *members.ClusterStatus) bool {
		_, infos, _ := sextant("", "cluster", "call", f.entry(), "cluster", "info")
		return s.State == "degraded" && s.Tolerance.Quorum.Live == 7 && strings.Count(infos, "cluster_voters_settled:1") == 4
	})
	replica := status.Nodes[slices.IndexFunc(status.Nodes, func(n members.NodeStatus) bool { return n.Role == "replica" && n.Health == "ok" })]
	for _, v := range slices.Concat(status.Tolerance.Nodes, status.Tolerance.Stop) {
		assert.Equal(t, v.Name == replica.Addr || v.Name == replica.Primary, v.OK, "%+v", v)
	}
	f.lose(status, verdictOf(status.Tolerance.Nodes, replica.Primary)) // leaves exactly a quorum
	assert.Contains(t, fails(t, "cluster", "call", f.entry(), "ping"), replica.Primary+": (error) not sent")
}

func TestTolerancePredictsALostQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 6, "--cluster-node-timeout", "3000")
	f.create(1)
	must(t, "cluster", "call", f.entry(), "--cluster-only-masters", "config", "set", "availability-zone", "primaries")
	status := f.awaitStatus(func(s *members.ClusterStatus) bool { // zones spread by gossip
		return s.State == "healthy" && slices.ContainsFunc(s.Tolerance.Zones, func(v members.Verdict) bool { return len(v.Nodes) == 3 })
	})
	verdict := verdictOf(status.Tolerance.Zones, "primaries")
	require.Contains(t, verdict.Reason, "no quorum")
	f.lose(status, verdict)
	f.awaitStatus(func(s *members.ClusterStatus) bool {
		return strings.Contains(strings.Join(s.Problems, " "), "lost its quorum")
	})
	assert.Contains(t, fails(t, "cluster", "failover", f.entry(), "--force", "--yes"), "no quorum")
}

func TestInterruptedCreateAndDryRuns(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3)
	create := append([]string{"cluster", "create", "--yes"}, f.Addrs()...)
	must(t, append(create, "--dry-run")...)
	unformed := fails(t, "cluster", "check", f.entry())
	assert.Contains(t, unformed, "sextant cluster create")
	assert.NotContains(t, unformed, "quorum")
	f.Nodes[0].MustRetry("CLUSTER", "ADDSLOTSRANGE", "0", "99")
	assert.Contains(t, fails(t, create...), "is not empty")
	f.Nodes[0].MustRetry("CLUSTER", "ADDSLOTSRANGE", "100", "5460")
	n := f.create(0).Nodes
	require.True(t, f.acceptsAllWrites())
	assert.Contains(t, fails(t, create...), "holds 1 keys")

	backup := t.TempDir() + "/backup"
	for want, args := range map[string][]string{
		"slots 0-9":                    {"reshard", "--cluster-from", n[0].ID[:8], "--cluster-to", "redis://" + n[1].Addr, "--cluster-slots", "10", "--cluster-timeout", "500"},
		n[1].Addr + " -> " + n[2].Addr: {"rebalance", "--cluster-weight", n[0].ID[:8] + "=0", strings.Replace(n[1].Addr, "127.0.0.1", "localhost", 1) + "=0"},
		"save slots 0-5460":            {"backup", backup},
		"run FLUSHALL":                 {"call", "flushall"},
		`"steps":[]`:                   {"fix", "--json"},
	} {
		out, _ := must(t, slices.Concat([]string{"cluster", args[0], f.entry(), "--cluster-simulate", "--yes"}, args[1:])...)
		assert.Contains(t, out, want)
	}
	assert.NoDirExists(t, backup)
	for i, now := range f.awaitState("healthy").Nodes {
		assert.Equal(t, n[i].Slots, now.Slots)
		assert.EqualValues(t, 1, now.Keys)
	}

	restart := []string{"cluster", "rolling-restart", f.entry(), "--exec", "false", "--dry-run"}
	assert.Contains(t, fails(t, append(restart, "--allow-downtime")...), "would lose its keys")
	must(t, "cluster", "call", f.entry(), "config", "set", "save", "3600 1")
	assert.Contains(t, fails(t, restart...), "not safe to stop")
	must(t, append(restart, "--allow-downtime")...)

	f.Nodes[1].MustRetry("CLIENT", "PAUSE", "60000", "WRITE") // stalls the migration
	f.Nodes[0].MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3000", "3400", "NODE", n[1].ID)
	assert.Contains(t, renderStatus(f.awaitState("healthy")), n[0].Addr+" -> "+n[1].Addr+", slots 3000-3400")
	assert.Contains(t, fails(t, append(restart, "--wait", "200ms")...), "is migrating slots")
	f.Nodes[1].MustRetry("CLIENT", "UNPAUSE")
	f.awaitStatus(func(s *members.ClusterStatus) bool { return s.State == "healthy" && len(s.Migrations) == 0 })

	closed := proc.FreePort(t)
	f.Nodes[2].MustRetry("CONFIG", "SET", "cluster-announce-client-port", strconv.Itoa(closed))
	f.awaitStatus(func(s *members.ClusterStatus) bool {
		return strings.Contains(renderStatus(s), addrOf(closed)+" counts as down, but is still connected")
	})
	f.Nodes[2].MustRetry("CONFIG", "SET", "cluster-announce-client-port", "0")
	f.awaitState("healthy")

	f.Nodes[0].MustRetry("CLUSTER", "SETSLOT", "7", "MIGRATING", n[1].ID)
	assert.Equal(t, []session.MigrationStatus{{From: n[0].Addr, To: n[1].Addr, Slots: "7", State: "open"}}, f.awaitState("degraded").Migrations)
}
