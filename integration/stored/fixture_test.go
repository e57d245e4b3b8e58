//go:build integration

package stored

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// fixture is the directory of one scenario, and the server that writes or reads it. One goroutine owns it.
type fixture struct {
	t       *testing.T
	version string // the release whose features the files have
	program string
	dir     string
}

// firstPort is the port of a scenario's first node.
const firstPort = 7000

// Directives for persistence. With durable, every acknowledged write survives a crash.
var (
	snapshots = []string{"--save", "3600 1"}
	durable   = []string{"--appendonly", "yes", "--appendfsync", "always"}
)

// atLeast compares two versions.
func atLeast(version, first string) bool {
	numbers := func(version string) (parts []int) {
		for part := range strings.SplitSeq(version, ".") {
			number, err := strconv.Atoi(part)
			if err != nil {
				panic(err)
			}
			parts = append(parts, number)
		}
		return parts
	}
	return slices.Compare(numbers(version), numbers(first)) >= 0
}

// has reports whether the files have the features that came with release first.
func (f *fixture) has(first string) bool { return atLeast(f.version, first) }

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) readFile(name string) string {
	content, err := os.ReadFile(f.path(name))
	require.NoError(f.t, err)
	return string(content)
}

func (f *fixture) writeFile(name, content string) {
	require.NoError(f.t, os.WriteFile(f.path(name), []byte(content), 0o600))
}

// place gives a node a fixed port, and the directory of that name.
func (f *fixture) place(n *proc.Node, port int) *proc.Node {
	n.Program, n.Port, n.Dir = f.program, port, f.path(strconv.Itoa(port))
	require.NoError(f.t, os.MkdirAll(n.Dir, 0o755))
	return n
}

// server prepares a standalone node. By default it has no save points.
func (f *fixture) server(port int, directives ...string) *proc.Node {
	return f.place(proc.NewNodeOf(f.t, f.program, proc.Words("--save", "", "--repl-diskless-sync-delay", 0, directives)...), port)
}

// commands splits each line into words.
func commands(lines ...string) (all [][]string) {
	for _, line := range lines {
		all = append(all, strings.Fields(line))
	}
	return all
}

// mustAll runs commands on one connection.
func mustAll(n *proc.Node, all [][]string) {
	n.T.Helper()
	for i, reply := range n.Send(all...) {
		require.NoError(n.T, reply.Err(), "%.100s on %s", strings.Join(all[i], " "), n.Addr())
	}
}

// pollSlowly is proc.Poll for a condition that is expensive to check. Other processes give no signal, so it sleeps.
func pollSlowly(done func() bool) bool {
	return proc.Poll(proc.Patience, func() bool {
		if done() {
			return true
		}
		time.Sleep(200 * time.Millisecond)
		return false
	})
}

// notServed matches the replies of a node that does not serve a key, or not yet.
var notServed = regexp.MustCompile(`^-(MOVED|CLUSTERDOWN|TRYAGAIN|LOADING|IOERR)`)

// ask waits until one of the nodes serves all the commands, and returns that node and its replies. Any other error is a reply, so
// wrong data is never retried until it is right.
func ask(nodes []*proc.Node, all [][]string) (server *proc.Node, replies []resp.Value) {
	t := nodes[0].T
	t.Helper()
	refusals := map[string]string{}
	serves := func(n *proc.Node) bool {
		server, replies = n, n.Send(all...)
		i := slices.IndexFunc(replies, func(v resp.Value) bool { return v.Err() != nil && notServed.MatchString(proc.Text(v)) })
		if i >= 0 {
			refusals[n.Addr()] = proc.Text(replies[i])
		}
		return i < 0
	}
	served := pollSlowly(func() bool { return slices.ContainsFunc(nodes, serves) })
	require.True(t, served, "no node serves %v: %v", all[0], refusals)
	return server, replies
}

// transcript has a line for each command: its words, a tab, and the quoted reply.
func transcript(all [][]string, replies []resp.Value) string {
	var text strings.Builder
	for i, reply := range replies {
		fmt.Fprintf(&text, "%s\t%+q\n", strings.Join(all[i], " "), proc.Text(reply))
	}
	return text.String()
}

// record stores commands and their replies in the file NAME.replies. The commands must succeed, and must not change the data.
func (f *fixture) record(name string, reads [][]string, nodes ...*proc.Node) {
	f.t.Helper()
	_, replies := ask(nodes, reads)
	for i, reply := range replies {
		require.NoError(f.t, reply.Err(), reads[i])
	}
	f.writeFile(name+".replies", transcript(reads, replies))
}

// compare repeats the commands that record has stored, and requires the same replies.
func (f *fixture) compare(name string, nodes ...*proc.Node) {
	f.t.Helper()
	want := slices.Collect(strings.Lines(f.readFile(name + ".replies")))
	require.NotEmpty(f.t, want, name)
	var reads [][]string
	for _, line := range want {
		command, _, _ := strings.Cut(line, "\t")
		reads = append(reads, strings.Fields(command))
	}
	server, replies := ask(nodes, reads)
	for i, got := range slices.Collect(strings.Lines(transcript(reads, replies))) {
		require.Equal(f.t, want[i], got, "line %d of %s.replies on %s", i+1, name, server.Addr())
	}
}
