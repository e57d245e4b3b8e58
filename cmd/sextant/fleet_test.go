//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/integration/proc"
)

// fleet is a cluster that the tests operate through the tools in the test's own process.
type fleet struct{ *proc.Cluster }

// newFleet starts n nodes in three zones, without persistence.
func newFleet(t *testing.T, n int, directives ...string) *fleet {
	f := &fleet{proc.NewCluster(t, append([]string{"--save", "", "--repl-diskless-sync-delay", "0"}, directives...)...)}
	for i := range n {
		f.NewNode("--availability-zone", fmt.Sprint("z", i%3)).Start()
	}
	return f
}

func (f *fleet) create(replicas int) *members.ClusterStatus {
	must(f.T, append([]string{"cluster", "create", "--cluster-yes", "--cluster-replicas", strconv.Itoa(replicas)}, f.Addrs()...)...)
	return f.awaitStatus(func(s *members.ClusterStatus) bool { // replicas get their votes last
		return s.State == "healthy" && !slices.ContainsFunc(s.Nodes, func(n members.NodeStatus) bool { return n.Votes == 0 })
	})
}

// node returns the node at an address.
func (f *fleet) node(addr string) *proc.Node { return f.Nodes[slices.Index(f.Addrs(), addr)] }

// entry returns the address of a running node.
func (f *fleet) entry() string { return f.Running()[0].Addr() }

func (f *fleet) awaitStatus(accept func(*members.ClusterStatus) bool) (status *members.ClusterStatus) {
	f.T.Helper()
	var out string
	accepted := proc.Poll(proc.Patience, func() bool {
		var code int
		code, out, _ = sextant("", "cluster", "status", f.entry(), "--json")
		status = new(members.ClusterStatus)
		require.NoError(f.T, json.Unmarshal([]byte(out), status))
		return code == 0 && accept(status)
	})
	require.True(f.T, accepted, out)
	return status
}

func (f *fleet) awaitState(state string) *members.ClusterStatus {
	f.T.Helper()
	return f.awaitStatus(func(s *members.ClusterStatus) bool { return s.State == state })
}

// fails runs a command that must exit with status 1, and returns its output.
func fails(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := sextant("", args...)
	require.Equal(t, 1, code, out+errs)
	return out + errs
}
