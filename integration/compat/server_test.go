//go:build integration

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// server is one side of a comparison: a Sextant, a Redis or a Sentinel.
type server struct {
	side
	*proc.Node
	followed int // the port through which it follows its primary, if that is not the primary's own
}

// named gives a node a name for failure messages.
func named(name string, n *proc.Node) *server {
	return &server{side: side{name: name, addr: n.Addr()}, Node: n}
}

// startServer starts a node whose command line begins with argv.
func startServer(t *testing.T, name string, argv []string, directives ...string) *server {
	n := proc.NewNodeOf(t, argv[0], directives...)
	n.Args = argv[1:]
	return named(name, n.Start())
}

// say is Do in the format that redis-cli prints into a pipe. It returns "" if the server cannot be reached.
func (s *server) say(words ...string) string {
	text := render(s.Reply(words))
	if strings.HasPrefix(text, "IOERR ") {
		return ""
	}
	return text
}

// plain is render for an encoded reply. It returns other bytes unchanged.
func plain(reply []byte) string {
	v, err := resp.NewReader(bytes.NewReader(reply), resp.ReadLimits{}).ReadValue()
	if err != nil {
		return string(reply)
	}
	return render(v)
}

// render returns a reply without its type, and an array with one element per line.
func render(v resp.Value) string {
	if v.Kind != resp.KindArray {
		return v.Text()
	}
	lines := make([]string, len(v.Elems))
	for i, e := range v.Elems {
		lines[i] = render(e)
	}
	return strings.Join(lines, "\n")
}

// info returns the fields of one section of INFO.
func (s *server) info(section string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(s.say("INFO", section)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// cli runs the real redis-cli against the server and returns what it printed.
func (s *server) cli(words ...string) string { return s.session("", words...) }

// session is cli with lines typed into it.
func (s *server) session(typed string, words ...string) string {
	s.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), proc.Patience)
	defer cancel()
	program, err := exec.LookPath("redis-cli")
	if err != nil {
		s.T.Skip("no redis-cli (scripts/test.sh installs it)")
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"-p", strconv.Itoa(s.Port)}, words...)...)
	cmd.Stdin = strings.NewReader(typed)
	out, err := cmd.CombinedOutput()
	require.NoError(s.T, err, "redis-cli %s:\n%s", words, out)
	return strings.TrimRight(string(out), "\n")
}

// inSync waits until a replica has everything its primary has.
func (s *server) inSync(primary *server) {
	s.T.Helper()
	s.Await("in sync with "+primary.name, func() bool {
		at := primary.info("replication")["master_repl_offset"]
		mine := s.info("replication")
		return at != "" && mine["master_link_status"] == "up" && (mine["master_port"] == strconv.Itoa(primary.Port) || mine["master_port"] == strconv.Itoa(s.followed)) && mine["master_repl_offset"] == at
	})
}

// configFile writes a configuration file into a directory of its own and returns its path.
func configFile(t testing.TB, name string, lines ...string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// edit replaces a text in a file, which must be there.
func edit(t testing.TB, path, old, new string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(text), old)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), old, new, 1)), 0o600))
}

// fileSays waits until a line of a file begins with a text, or none does.
func fileSays(t testing.TB, path, begins string, want bool) {
	t.Helper()
	proc.Await(t, fmt.Sprintf("%s in %s: %v", begins, path, want), func() bool {
		text, err := os.ReadFile(path)
		return err == nil && strings.Contains("\n"+string(text), "\n"+begins) == want
	})
}
