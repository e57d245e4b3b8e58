package node

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/disk"
)

// asServer makes this test binary a server: a process of its own for what only a process has
// (signals, exit codes, daemons).
const asServer = "SEXTANT_TEST_SERVER"

func TestMain(m *testing.M) {
	if os.Getenv(asServer) != "" {
		os.Exit(Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	proc.Main(m)
}

const patience = proc.Patience

// eventually is proc.Await with a formatted description.
func eventually(t testing.TB, ok func() bool, what string, args ...any) {
	t.Helper()
	if !proc.Poll(proc.Patience, ok) {
		t.Fatalf("timed out waiting for: "+what, args...)
	}
}

// cleanUp is t.Cleanup, but releases f afterwards. The testing package keeps the cleanups of parallel tests until the whole run
// ends, and the collection at each node's start would scan all stopped nodes.
func cleanUp(t testing.TB, f func()) {
	t.Cleanup(func() {
		f()
		f = nil
	})
}

// testNode is a Node in this process.
type testNode struct {
	*node
	t    testing.TB
	port int
	dir  string
	out  *proc.Output
}

// awaitLog waits until the node has logged text. A log line can follow the change that it reports.
func (s *testNode) awaitLog(text string) {
	s.t.Helper()
	eventually(s.t, func() bool { return strings.Contains(s.out.String(), text) }, "%q in the log", text)
}

// serve starts a node with directives as on a command line, e.g. "save", "1 1".
func serve(t testing.TB, directives ...string) *testNode {
	s := build(t, t.TempDir(), proc.FreePort(t), directives...)
	require.NoError(t, s.Start())
	return s
}

// confName is the configuration file that build reads if the directory has one.
const confName = "node.conf"

// build makes a node and does not start it.
func build(t testing.TB, dir string, port int, directives ...string) *testNode {
	t.Helper()
	return buildOn(t, nil, dir, port, directives...)
}

// buildOn is build on another disk than the machine's.
func buildOn(t testing.TB, d disk.FS, dir string, port int, directives ...string) *testNode {
	t.Helper()
	s := &testNode{t: t, port: port, dir: dir, out: new(proc.Output)}
	args := []string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir, "--save", "", "--loglevel", "verbose", "--hz", "50", "--enable-debug-command", "yes"}
	for i := 0; i < len(directives); i += 2 {
		args = append(args, "--"+directives[i])
		args = append(args, strings.Fields(directives[i+1])...)
		if directives[i+1] == "" {
			args = append(args, "")
		}
	}
	if _, err := os.Stat(filepath.Join(dir, confName)); err == nil {
		args = append([]string{confName}, args...)
	}
	cfg, err := Load(args, dir, strings.NewReader(""))
	require.NoError(t, err)
	if d != nil {
		cfg.Disk = d
	}
	s.node, err = newNode(cfg, logging.New(s.out, "", "verbose", false))
	require.NoError(t, err)
	cleanUp(t, func() {
		s.Stop()
		if t.Failed() {
			t.Logf("log of %d:\n%s", port, s.out)
		}
	})
	return s
}

// again stops the node and starts another in its place.
func (s *testNode) again(directives ...string) *testNode {
	s.Stop()
	next := build(s.t, s.dir, s.port, directives...)
	require.NoError(s.t, next.Start())
	return next
}

// client is a connection of a test.
type client struct {
	net.Conn
	t       testing.TB
	r       *bufio.Reader // for tests that check the bytes of a reply
	replies *resp.Reader  // reads from r
}

func newClient(t testing.TB, c net.Conn) *client {
	r := bufio.NewReader(c)
	return &client{Conn: c, t: t, r: r, replies: resp.NewReader(lineReader{r}, resp.ReadLimits{})}
}

// lineReader ends each read at a newline, so that a resp.Reader leaves the next reply in r.
type lineReader struct{ r *bufio.Reader }

func (l lineReader) Read(p []byte) (int, error) {
	if _, err := l.r.Peek(1); err != nil {
		return 0, err
	}
	buffered, _ := l.r.Peek(min(len(p), l.r.Buffered()))
	if i := bytes.IndexByte(buffered, '\n'); i >= 0 {
		p = p[:i+1]
	}
	return l.r.Read(p)
}

func (s *testNode) dial() *client { return dialTo(s.t, "tcp", "127.0.0.1:"+strconv.Itoa(s.port)) }

func dialTo(t testing.TB, network, addr string) *client {
	t.Helper()
	c, err := net.Dial(network, addr)
	require.NoError(t, err)
	cleanUp(t, func() { _ = c.Close() })
	return newClient(t, c)
}

// send writes one request.
func (c *client) send(words ...string) {
	c.t.Helper()
	_, err := io.WriteString(c, request(words...))
	require.NoError(c.t, err)
}

func request(words ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, w := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
	}
	return b.String()
}

// do sends one request and returns the reply: strings as they are, errors with "-", integers as
// text, nil as "(nil)", aggregates as their elements in brackets.
func (c *client) do(words ...string) string {
	c.t.Helper()
	c.send(words...)
	return c.read()
}

func (c *client) read() string {
	c.t.Helper()
	s, err := c.try()
	require.NoError(c.t, err)
	return s
}

func (c *client) try() (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	v, err := c.replies.ReadValue()
	if err != nil {
		return "", err
	}
	return replyText(v), nil
}

func replyText(v resp.Value) string {
	switch v.Kind {
	case resp.KindNull:
		return "(nil)"
	case resp.KindError:
		return "-" + v.Text()
	case resp.KindArray, resp.KindMap, resp.KindSet, resp.KindPush:
		parts := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			parts[i] = replyText(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return v.Text()
}

// info returns one field of INFO.
func (c *client) info(name string) string {
	c.t.Helper()
	return proc.Field(c.do("INFO", "everything"), name)
}

// closed waits until the other side has closed the connection.
func (c *client) closed() {
	c.t.Helper()
	for {
		if _, err := c.try(); err != nil {
			var timeout net.Error
			require.False(c.t, errors.As(err, &timeout) && timeout.Timeout(), "still open")
			require.NotErrorIs(c.t, err, resp.ErrBadReply)
			return
		}
	}
}

// child is this test binary running as a server, so that the race detector covers it. Out and Err are separate.
type child struct{ *proc.Node }

func asChild(n *proc.Node, env ...string) *child {
	n.Env, n.Err = append([]string{asServer + "=1"}, env...), new(proc.Output)
	return &child{n}
}

// prepare describes a child with exactly these arguments.
func prepare(t testing.TB, env []string, args ...string) *child {
	return asChild(proc.NewNodeAt(t, 0, append([]string{os.Args[0]}, args...)...), env...)
}

// spawn is prepare, and starts the child without waiting for it.
func spawn(t testing.TB, env []string, args ...string) *child {
	t.Helper()
	p := prepare(t, env, args...)
	p.Launch()
	return p
}

// launch starts a child in dir, and waits until it serves and has logged that.
func launch(t testing.TB, dir string, args ...string) *child {
	t.Helper()
	p := asChild(proc.NewNodeOf(t, os.Args[0], append([]string{"--enable-debug-command", "yes"}, args...)...).In(dir))
	p.Launch().AwaitOutput("Ready to accept connections tcp")
	return p
}

func (p *child) dial() *client { return dialTo(p.T, "tcp", p.Addr()) }

func write(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// conf writes a configuration file and returns its path.
func conf(t testing.TB, lines ...string) string {
	return write(t, t.TempDir(), "redis.conf", strings.Join(lines, "\n"))
}

func (s *testNode) cluster() clustermode.Internals {
	return s.mode.(*clustermode.Mode).InternalsForTest()
}
