//go:build integration

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A cluster whose directory was removed while it ran ends as well, and says what that means.
func TestUpEndsWithoutItsDirectory(t *testing.T) {
	t.Parallel()
	dir, port := filepath.Join(t.TempDir(), "gone"), sixPorts(t)
	u := startUp(t, "--dir", dir, "--port", strconv.Itoa(port))
	nodes := u.up()
	require.NoError(t, os.RemoveAll(dir))
	_, err := call(port, "SHUTDOWN")
	require.ErrorContains(t, err, "Errors trying to SHUTDOWN", "as Redis: only who says so loses data")
	require.NoError(t, u.cmd.Process.Signal(syscall.SIGINT))
	e := u.event()
	for _, n := range nodes {
		assert.Contains(t, e.Error, fmt.Sprintf("node %s could not save: ", strings.TrimPrefix(n.Addr, "127.0.0.1:")))
		assert.Error(t, syscall.Kill(n.Pid, 0), "node %s is gone", n.Addr)
	}
	_ = u.cmd.Wait()
	assert.Equal(t, 1, u.cmd.ProcessState.ExitCode())
}

// A node that was given a password while it ran saves and ends like any other.
func TestUpEndsANodeThatKeepsItOut(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), sixPorts(t)
	u := startUp(t, "--dir", dir, "--port", strconv.Itoa(port))
	u.up()
	_, err := call(port, "SET", keyIn(0, 5460), "kept")
	require.NoError(t, err)
	_, err = call(port, "CONFIG", "SET", "requirepass", "secret")
	require.NoError(t, err)
	require.NoError(t, u.cmd.Process.Signal(syscall.SIGINT))
	for line := range u.lines {
		assert.NotContains(t, line, "lost")
	}
	_ = u.cmd.Wait()
	assert.Zero(t, u.cmd.ProcessState.ExitCode())
	saved, err := filepath.Glob(filepath.Join(dir, "*", "dump.rdb"))
	require.NoError(t, err)
	assert.NotEmpty(t, saved)
}

// Whoever presses Ctrl-C while the cluster forms gets the whole one the next time, not the half that was there.
func TestUpBeginsAnewAfterAnInterruptedForming(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), sixPorts(t)
	for _, moment := range []string{"assigning slots", "joining", "assigning replicas"} {
		u := startUp(t, "--dir", dir, "--port", strconv.Itoa(port))
		require.Eventually(t, func() bool { // if the previous signal came too late, the cluster is up at once
			return strings.Contains(u.errs.String(), ">>> "+moment) || len(u.lines) > 0
		}, proc.Patience, time.Millisecond, moment)
		u.stop()
	}
	u := startUp(t, "--dir", dir, "--port", strconv.Itoa(port))
	nodes := u.up()
	require.Len(t, nodes, 6)
	for i := range 3 {
		assert.Equal(t, nodes[i].Addr, nodes[i+3].Primary)
	}
	assert.Equal(t, 0, u.stop(), "%s", u.errs)
}

// Nothing is emptied that may be the only copy.
func TestUpKeepsTheOnlyDataOfANodeWithoutAName(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), proc.FreeRow(t, 3)
	flags := []string{"--dir", dir, "--port", strconv.Itoa(port), "--nodes", "3", "--replicas", "0", "--", "--cluster-require-full-coverage", "no"}
	u := startUp(t, flags...)
	u.up()
	_, err := call(port+2, "SET", keyIn(10923, 16383), "v")
	require.NoError(t, err)
	require.Equal(t, 0, u.stop(), "%s", u.errs)
	home := nodeDir(dir, port+2)
	name, err := os.ReadFile(filepath.Join(home, "nodes.conf"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(filepath.Join(home, "nodes.conf")))
	u = startUp(t, flags...)
	assert.Contains(t, u.event().Error, "no replica can take over slots 10923-16383")
	u.stop()

	require.NoError(t, os.WriteFile(filepath.Join(home, "nodes.conf"), name, 0o644))
	u = startUp(t, flags...)
	u.up()
	got, err := call(port+2, "GET", keyIn(10923, 16383))
	require.NoError(t, err)
	assert.Equal(t, "v", got)
	assert.Equal(t, 0, u.stop(), "%s", u.errs)
}

// What the advice says for a corrupt or copied state file must work: a node whose directory is gone begins anew in its place.
func TestUpTakesInANodeThatLostItsDirectory(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), sixPorts(t)
	flags := []string{"--dir", dir, "--port", strconv.Itoa(port), "--", "--requirepass", "secret"}
	u := startUp(t, flags...)
	before := u.up()
	_, err := callWithPassword(port+2, "secret", "SET", keyIn(10923, 16383), "v")
	require.NoError(t, err)
	require.Equal(t, 0, u.stop(), "%s", u.errs)
	state := filepath.Join(nodeDir(dir, port+2), "nodes.conf")
	require.NoError(t, os.Rename(state, state+".kept"))
	u = startUp(t, flags...)
	assert.Contains(t, u.event().Error, "its keys may be newer than its replica's")
	u.stop()
	require.NoError(t, os.Rename(state+".kept", state))
	// A primary loses everything, the replica of another its name only.
	require.NoError(t, os.RemoveAll(nodeDir(dir, port+1)))
	require.NoError(t, os.Remove(filepath.Join(nodeDir(dir, port+5), "nodes.conf")))
	u = startUp(t, flags...)
	after := u.up()
	require.Len(t, after, 6, "none is left of those they were")
	followed := map[string]int{}
	for i, n := range after {
		assert.Equal(t, i == 1 || i == 5, n.ID != before[i].ID, n.Addr)
		followed[n.Primary]++
	}
	assert.Equal(t, map[string]int{"": 3, addrOf(port): 1, addrOf(port + 2): 1, addrOf(port + 4): 1}, followed)
	assert.Equal(t, 0, u.stop(), "%s", u.errs)
}
