//go:build integration

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// peers starts n Redis servers. The tools work with them too.
func peers(t *testing.T, n int, directives ...string) (addrs []string, nodes []*proc.Node) {
	for range n {
		node := proc.NewNodeOf(t, proc.Redis(t), append([]string{"--save", ""}, directives...)...).Start()
		addrs, nodes = append(addrs, node.Addr()), append(nodes, node)
	}
	return addrs, nodes
}

func TestCreateAndCheckWithRealServers(t *testing.T) {
	addrs, procs := peers(t, 6, "--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0")
	args := append([]string{"cluster", "create", "--replicas", "1"}, addrs...)

	code, out, errs := sextant("", args...)
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "there is no terminal to ask on")
	assert.Contains(t, errs, "--yes")
	assert.Contains(t, out, "Master[2] -> Slots 10923 - 16383")
	assert.Contains(t, out, "Adding replica "+addrs[3]+" to "+addrs[0])

	code, _, errs = sextant("no\n", args...)
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "nothing was changed")

	code, out, errs = sextant("yes\n", args...)
	require.Equal(t, 0, code, errs)
	assert.Contains(t, out, "[OK] The cluster is up.")
	assert.Contains(t, errs, ">>> joining: 6 of 6")
	checked, err := exec.Command("redis-cli", "--cluster", "check", addrs[4]).CombinedOutput()
	require.NoError(t, err, string(checked))
	assert.Contains(t, string(checked), "[OK] All 16384 slots covered.")

	code, out, _ = sextant("", "cluster", "check", addrs[1], "--json")
	assert.Equal(t, 0, code, out)
	assert.JSONEq(t, `{"ok":true,"agree":true,"slots_covered":16384,"problems":[],"warnings":[]}`, out)

	must(t, append(args, "--yes")...) // as after an interruption in the last step
	code, _, errs = sextant("", append(args, "--yes", "--replicas", "0")...)
	assert.Equal(t, 1, code)
	assert.Contains(t, errs, "is not empty: it knows 5 other nodes and has 16384 slots assigned")
	assert.Contains(t, errs, "6 preflight checks failed")

	procs[5].Kill()
	code, out, errs = sextant("", "cluster", "check", addrs[1])
	assert.Equal(t, 1, code)
	assert.Contains(t, out, "[ERR] "+addrs[5]+" is unreachable")
	assert.Contains(t, errs, "problem")
}

func TestCreateRefusesWhatCannotWork(t *testing.T) {
	addrs, _ := peers(t, 2, "--cluster-enabled", "yes")
	alone, _ := peers(t, 1)
	locked, _ := peers(t, 1, "--cluster-enabled", "yes", "--requirepass", "secret")
	code, _, errs := sextant("", "cluster", "create", addrs[0], addrs[1], alone[0], locked[0], addrs[0], "127.0.0.1:1", "--yes")
	assert.Equal(t, 1, code)
	for _, part := range []string{
		alone[0] + ": is not configured as a cluster node", locked[0] + ": NOAUTH", "REDISCLI_AUTH",
		addrs[0] + ": given twice", "127.0.0.1:1: connection refused", "4 preflight checks failed", "nothing was changed",
	} {
		assert.Contains(t, errs, part)
	}
	t.Setenv("REDISCLI_AUTH", "wrong")
	_, _, errs = sextant("", "cluster", "create", locked[0], locked[0], locked[0], "--yes")
	assert.Contains(t, errs, "WRONGPASS")
}

func TestCreateWithAPassword(t *testing.T) {
	addrs, _ := peers(t, 3, "--cluster-enabled", "yes", "--requirepass", "secret", "--masterauth", "secret")
	code, out, errs := sextant("", append([]string{"cluster", "create", "-a", "secret", "--yes", "--json"}, addrs...)...)
	require.Equal(t, 0, code, errs)
	var res nodeList
	require.NoError(t, json.Unmarshal([]byte(out), &res), out)
	require.Len(t, res.Nodes, 3)
	assert.Equal(t, "0-5460", res.Nodes[0].Slots)
	t.Setenv("REDISCLI_AUTH", "secret")
	code, _, errs = sextant("", "cluster", "check", addrs[0])
	assert.Equal(t, 0, code, errs)

	t.Run("replicas could not log in", func(t *testing.T) {
		addrs, _ := peers(t, 6, "--cluster-enabled", "yes", "--requirepass", "secret")
		code, _, errs := sextant("", append([]string{"cluster", "create", "--replicas", "1", "--yes"}, addrs...)...)
		assert.Equal(t, 1, code)
		assert.Contains(t, errs, "6 preflight checks failed, nothing was changed")
		assert.Contains(t, errs, addrs[5]+": has a requirepass but no masterauth")
	})
	t.Run("the variable is meant for others", func(t *testing.T) {
		addrs, _ := peers(t, 1, "--cluster-enabled", "yes")
		_, out, errs := sextant("", "cluster", "check", addrs[0])
		assert.Contains(t, out+errs, "16384 slots", "it was asked: %s", errs)
	})
}

func TestCreateEndsInTimeWithTheReason(t *testing.T) {
	t.Parallel()
	addrs, procs := peers(t, 3, "--cluster-enabled", "yes")
	// A node that stops in the middle: it answered the survey, then nothing more.
	slow := &terminal{in: &stopper{procs[2]}, out: io.Discard, err: new(bytes.Buffer), asks: true}
	code := run(append([]string{"sextant", "cluster", "create", "--timeout", "5s"}, addrs...), slow)
	procs[2].Signal(syscall.SIGCONT)
	assert.Equal(t, 1, code)
	assert.Contains(t, slow.err.(*bytes.Buffer).String(), addrs[2])
}

// stopper is a user who stops a node before saying yes.
type stopper struct{ node *proc.Node }

func (s *stopper) Read(p []byte) (int, error) {
	s.node.Freeze()
	return copy(p, "yes\n"), io.EOF
}

func TestCreateOverOurOwnNodes(t *testing.T) {
	t.Parallel()
	addrs := newFleet(t, 6, "--cluster-node-timeout", "5000").Addrs()
	must(t, append([]string{"cluster", "create", "--replicas", "1", "--yes", "--json"}, addrs...)...)
	must(t, "cluster", "check", addrs[5])
	checked, err := proc.Run("redis-cli", "--cluster", "check", addrs[0])
	assert.NoError(t, err, checked)
}
