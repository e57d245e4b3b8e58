package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/local"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// upRun is one `sextant cluster up --json` as a process.
type upRun struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string
	errs  *proc.Output
}

func startUp(t *testing.T, args ...string) *upRun { return startUpWith(t, proc.Binary(), args...) }

func startUpWith(t *testing.T, exe string, args ...string) *upRun {
	proc.SkipIfShort(t, "starts a cluster")
	u := &upRun{t: t, lines: make(chan string, 64), errs: new(proc.Output)}
	u.cmd = exec.Command(exe, append([]string{"cluster", "up", "--json"}, args...)...)
	u.cmd.Stderr = u.errs
	out, err := u.cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, proc.Start(u.cmd))
	t.Cleanup(func() { // the nodes must stop first: once their directory is gone, they refuse SIGTERM
		defer time.AfterFunc(proc.Patience, func() { _ = u.cmd.Process.Kill() }).Stop()
		_ = u.cmd.Process.Signal(syscall.SIGINT)
		for range u.lines {
		}
	})
	go func() {
		defer close(u.lines)
		for sc := bufio.NewScanner(out); sc.Scan(); {
			u.lines <- sc.Text()
		}
	}()
	return u
}

// event waits for the next line of output.
func (u *upRun) event() (e struct {
	Event, Error, Advice, Dir, Try, Cause, Console string
	Port                                           int
	OK                                             bool
	Nodes                                          json.RawMessage
}) {
	u.t.Helper()
	select {
	case line, ok := <-u.lines:
		require.True(u.t, ok, "ended without a word: %s", u.errs)
		require.NoError(u.t, json.Unmarshal([]byte(line), &e), line)
	case <-time.After(proc.Patience):
		u.t.Fatalf("no event: %s", u.errs)
	}
	return e
}

// up waits until the cluster is up and returns its nodes.
func (u *upRun) up() []local.Node {
	u.t.Helper()
	e := u.event()
	require.Equal(u.t, "up", e.Event, "%s %s\n%s", e.Error, e.Advice, u.errs)
	var nodes []local.Node
	require.NoError(u.t, json.Unmarshal(e.Nodes, &nodes))
	onPrimary := slices.ContainsFunc(nodes, func(n local.Node) bool { return n.Console == e.Console && n.Role == "primary" })
	require.True(u.t, onPrimary, "the console %s is a primary's", e.Console)
	return nodes
}

// stop sends Ctrl-C's signal and waits for the end.
func (u *upRun) stop() int {
	u.t.Helper()
	// Twice, as timeout(1) does: it is one wish.
	require.NoError(u.t, u.cmd.Process.Signal(syscall.SIGINT))
	_ = u.cmd.Process.Signal(syscall.SIGTERM)
	for range u.lines {
	}
	_ = u.cmd.Wait()
	return u.cmd.ProcessState.ExitCode()
}

func nodeDir(dir string, port int) string { return filepath.Join(dir, strconv.Itoa(port)) }

func call(port int, argv ...string) (string, error) {
	return callWithPassword(port, "", argv...)
}

func callWithPassword(port int, password string, argv ...string) (string, error) {
	v := proc.Send(addrOf(port), client.Options{Password: password}, argv)[0]
	return v.Text(), v.Err()
}

// sixPorts finds six client ports in a row that are free with their bus ports.
func self(t *testing.T) string {
	exe, err := os.Executable()
	require.NoError(t, err)
	return exe
}

func sixPorts(t *testing.T) int { return proc.FreeRow(t, 6) }

func TestUpFormsSurvivesAKillAndComesBack(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), sixPorts(t)
	flags := []string{"--dir", dir, "--port", strconv.Itoa(port)}
	u := startUpWith(t, self(t), flags...) // with -race, a data race changes the exit code
	nodes := u.up()
	require.Len(t, nodes, 6)
	for i, slots := range []string{"0-5460", "5461-10922", "10923-16383"} {
		assert.Equal(t, slots, nodes[i].Slots)
		assert.Equal(t, nodes[i].Addr, nodes[i+3].Primary, "first replica to first primary")
		assert.FileExists(t, nodes[i].Log)
		assert.True(t, proc.Listens(strings.TrimPrefix(nodes[i].Console, "http://")), nodes[i].Console)
	}

	t.Run("the directory is locked", func(t *testing.T) {
		e := startUp(t, flags...).event()
		assert.Contains(t, e.Error, fmt.Sprintf("locked by another sextant cluster up (pid %d)", u.cmd.Process.Pid))
	})
	t.Run("the ports are taken", func(t *testing.T) {
		e := startUp(t, "--dir", t.TempDir(), "--port", strconv.Itoa(port)).event()
		assert.Contains(t, e.Error, fmt.Sprintf("port %d %s", port, isTaken()))
		if runtime.GOOS == "linux" {
			assert.Contains(t, e.Error, fmt.Sprintf("(pid %d)", nodes[0].Pid))
		}
	})

	first, second := keyIn(0, 5460), keyIn(5461, 10922)
	_, err := call(port+1, "SET", first, "kept")
	require.ErrorContains(t, err, fmt.Sprintf("MOVED %d 127.0.0.1:%d", slot.OfString(first), port))
	for i, key := range []string{first, second} {
		_, err = call(port+i, "SET", key, "kept")
		require.NoError(t, err)
	}
	n, err := call(port+1, "WAIT", "1", "5000")
	require.NoError(t, err)
	require.NotEmpty(t, n)

	require.NoError(t, syscall.Kill(nodes[1].Pid, syscall.SIGKILL))
	e := u.event()
	assert.Equal(t, "ended", e.Event)
	assert.Equal(t, port+1, e.Port)
	assert.Contains(t, e.Cause, "killed by signal 9")
	require.Eventually(t, func() bool {
		_, err := call(port+4, "SET", second, "changed")
		return err == nil
	}, proc.Patience, 50*time.Millisecond, "the replica takes over")

	assert.Equal(t, 0, u.stop(), "%s", u.errs)
	for _, n := range nodes {
		assert.Error(t, syscall.Kill(n.Pid, 0), "node %s is gone", n.Addr)
	}

	u = startUp(t, "--dir", dir, "--port", strconv.Itoa(port))
	again := u.up()
	require.Len(t, again, 6)
	for i := range nodes {
		assert.Equal(t, nodes[i].ID, again[i].ID, "the same node")
	}
	for _, i := range []int{0, 2, 4} {
		assert.Equal(t, "primary", again[i].Role, "Ctrl-C keeps the roles")
	}
	assert.Equal(t, "replica", again[1].Role, "the killed primary came back as a replica")
	for key, want := range map[string]string{first: "kept", second: "changed"} {
		door := port
		if key == second {
			door = port + 4
		}
		got, err := call(door, "GET", key)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
	assert.Equal(t, 0, u.stop(), "%s", u.errs)
}

// keyIn returns a key in one of the slots low to high.
func keyIn(low, high slot.Slot) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key:", i); slot.OfString(key) >= low && slot.OfString(key) <= high {
			return key
		}
	}
}

func TestUpSaysWhyANodeDoesNotStart(t *testing.T) {
	t.Parallel()
	t.Run("a directive that does not exist", func(t *testing.T) {
		e := startUp(t, "--dir", t.TempDir(), "--port", strconv.Itoa(sixPorts(t)), "--", "--no-such-directive", "1").event()
		assert.Contains(t, e.Error, "exited during startup")
		assert.Contains(t, e.Error, "no-such-directive", "the node's own words")
	})
	t.Run("a corrupt state file", func(t *testing.T) {
		dir, port := t.TempDir(), sixPorts(t)
		require.NoError(t, os.Mkdir(nodeDir(dir, port+2), 0o755))
		path := filepath.Join(nodeDir(dir, port+2), "nodes.conf")
		require.NoError(t, os.WriteFile(path, []byte("rubbish\n"), 0o644))
		e := startUp(t, "--dir", dir, "--port", strconv.Itoa(port)).event()
		assert.Contains(t, e.Error, path)
		assert.Contains(t, e.Advice, "remove the node's directory")
	})
	t.Run("a bus port that is taken", func(t *testing.T) {
		port := sixPorts(t)
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+3+proc.Bus))
		require.NoError(t, err)
		defer l.Close()
		e := startUp(t, "--dir", t.TempDir(), "--port", strconv.Itoa(port)).event()
		assert.Contains(t, e.Error, fmt.Sprintf("bus port %d (for client port %d) %s", port+3+proc.Bus, port+3, isTaken()))
	})
}

func TestUpStopsWhileItForms(t *testing.T) {
	t.Parallel()
	port := sixPorts(t)
	u := startUp(t, "--dir", t.TempDir(), "--port", strconv.Itoa(port))
	require.Eventually(t, func() bool { return strings.Contains(u.errs.String(), "starting nodes: 3") }, proc.Patience, time.Millisecond)
	u.stop()
	for p := port; p < port+6; p++ {
		assert.False(t, proc.Listens(addrOf(p)), "port %d", p)
	}
}

func TestUpKeepsPasswordsOutOfProcessTitles(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("process titles can be changed only on Linux")
	}
	const password = "hunter2 \"quoted\""
	port := sixPorts(t)
	u := startUp(t, "--dir", t.TempDir(), "--port", strconv.Itoa(port), "--nodes", "3", "--replicas", "0",
		"--", "--requirepass", password, "--set-proc-title", "no", "--enable-debug-command", "yes")
	pids := []int{u.cmd.Process.Pid}
	for _, n := range u.up() {
		pids = append(pids, n.Pid)
	}
	for _, pid := range pids {
		title, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		require.NoError(t, err)
		assert.Contains(t, string(title), strconv.Itoa(port+max(slices.Index(pids, pid)-1, 0)))
		assert.NotContains(t, string(title), "hunter2")
	}

	runID := func() string {
		info, _ := callWithPassword(port, password, "INFO", "server")
		return proc.Field(info, "run_id")
	}
	before := runID()
	require.NotEmpty(t, before)
	_, _ = callWithPassword(port, password, "DEBUG", "RESTART") // the connection closes
	proc.Await(t, "a restart with the same password", func() bool { now := runID(); return now != "" && now != before })
	assert.Zero(t, u.stop())
}
