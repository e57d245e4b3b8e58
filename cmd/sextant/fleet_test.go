package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/integration/proc"
)

// fleet is a set of restartable cluster nodes in three zones, without persistence.
type fleet struct {
	t     *testing.T
	ports []int
	addrs []string
	argvs [][]string
	procs []*proc.Process
}

func self(t *testing.T) string {
	exe, err := os.Executable()
	require.NoError(t, err)
	return exe
}

// program returns the binary to start as a process. It prefers SEXTANT_TEST_BINARY, because servers
// are several times slower with the race detector. The tools still run in the test's process.
func program(t *testing.T) string { return cmp.Or(os.Getenv("SEXTANT_TEST_BINARY"), self(t)) }

func newFleet(t *testing.T, n int, directives ...string) *fleet {
	f := &fleet{t: t, ports: proc.FreePorts(t, n), procs: make([]*proc.Process, n)}
	for i, port := range f.ports {
		f.addrs = append(f.addrs, addrOf(port))
		f.argvs = append(f.argvs, append([]string{program(t), "server", "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", t.TempDir(), "--save", "",
			"--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0", "--availability-zone", fmt.Sprint("z", i%3)}, directives...))
		f.start(i)
	}
	return f
}

func (f *fleet) start(i int) {
	f.procs[i] = proc.Prepare(f.t, f.argvs[i]...)
	f.procs[i].Serve(time.Minute, func() bool { return strings.Contains(f.procs[i].Out.String(), "Ready to accept connections") })
}

func (f *fleet) create(replicas int) *admin.ClusterStatus {
	must(f.t, append([]string{"cluster", "create", "--cluster-yes", "--cluster-replicas", strconv.Itoa(replicas)}, f.addrs...)...)
	return f.awaitStatus(func(s *admin.ClusterStatus) bool { // replicas get their votes last
		return s.State == "healthy" && !slices.ContainsFunc(s.Nodes, func(n admin.NodeStatus) bool { return n.Votes == 0 })
	})
}

func (f *fleet) index(addr string) int { return slices.Index(f.addrs, addr) }

// entry returns the address of a running node.
func (f *fleet) entry() string {
	return f.addrs[slices.IndexFunc(f.procs, func(p *proc.Process) bool { return !p.HasEnded() })]
}

func (f *fleet) awaitStatus(accept func(*admin.ClusterStatus) bool) *admin.ClusterStatus {
	f.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		var status admin.ClusterStatus
		code, out, _ := sextant("", "cluster", "status", f.entry(), "--json")
		require.NoError(f.t, json.Unmarshal([]byte(out), &status))
		if code == 0 && accept(&status) {
			return &status
		}
		require.True(f.t, time.Now().Before(end), out)
	}
}

func (f *fleet) awaitState(state string) *admin.ClusterStatus {
	f.t.Helper()
	return f.awaitStatus(func(s *admin.ClusterStatus) bool { return s.State == state })
}

// fails runs a command that must exit with status 1, and returns its output.
func fails(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := sextant("", args...)
	require.Equal(t, 1, code, out+errs)
	return out + errs
}
