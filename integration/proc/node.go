package proc

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client"
)

const loopback = "127.0.0.1"

// Node is a server process: Sextant, one of its releases, Redis or Valkey. The test's goroutine owns the
// fields, and changes to them take effect at the next start. While it changes none, any goroutine may
// send commands.
type Node struct {
	*Process
	T testing.TB

	// Program is the server binary. If it is empty, the node runs Process.Argv unchanged.
	Program string
	// Args come first on the command line: a subcommand or a configuration file.
	Args []string
	Host string
	Port int
	Dir  string
	// Directives are further command-line arguments. They override those of the node's cluster.
	Directives []string

	// Client holds the password and the TLS configuration for the test's connections.
	Client client.Options
	// Patience limits each request and each wait. Only tests with gigabytes of data change it.
	Patience time.Duration
	// ID is the cluster node ID that the node reported at its last Start.
	ID string

	cluster *Cluster // nil for a single server
}

// NewNode prepares a Sextant with a free port and an empty directory, and does not start it.
func NewNode(t testing.TB, directives ...string) *Node { return NewNodeOf(t, Binary(), directives...) }

// NewNodeOf is NewNode for another server binary.
func NewNodeOf(t testing.TB, program string, directives ...string) *Node {
	return newNode(t, program, t.TempDir(), FreePort(t), directives)
}

// NewNodeAt prepares a node that runs exactly argv, which must make it listen on port.
func NewNodeAt(t testing.TB, port int, argv ...string) *Node {
	n := newNode(t, "", "", port, nil)
	n.Argv = argv
	return n
}

func newNode(t testing.TB, program, dir string, port int, directives []string) *Node {
	return &Node{Process: Prepare(t), T: t, Program: program, Host: loopback, Port: port, Dir: dir,
		Directives: slices.Clone(directives), Patience: Patience}
}

// In sets the node's directory.
func (n *Node) In(dir string) *Node {
	n.Dir = dir
	return n
}

// Addr returns the address for clients.
func (n *Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// Launch starts the process and does not wait for it. REQUIRES: the node is not running.
func (n *Node) Launch() *Node {
	n.T.Helper()
	if n.Program != "" {
		n.Argv = slices.Concat([]string{n.Program}, n.Args, []string{"--port", strconv.Itoa(n.Port), "--bind", n.Host, "--dir", n.Dir})
		if n.Host != loopback && strings.HasPrefix(n.Host, "127.") {
			// The kernel would pick 127.0.0.1 as the source, and Redis regards only that address as local.
			n.Argv = append(n.Argv, "--bind-source-addr", n.Host, "--protected-mode", "no")
		}
		fixed := len(n.Argv)
		if n.cluster != nil {
			n.Argv = append(n.Argv, n.cluster.Directives...)
		}
		n.Argv = append(n.Argv, n.Directives...)
		if Compact() && n.Program == Binary() {
			n.Argv = append(n.Argv[:fixed], withCompaction(n.Argv[fixed:])...)
		}
	}
	n.Process.Start()
	return n
}

// Start starts the process and waits until it has loaded its data.
func (n *Node) Start() *Node {
	n.T.Helper()
	n.Launch()
	n.Await("startup", func() bool {
		if n.HasEnded() {
			n.T.Fatalf("%s exited during startup", n.Addr())
		}
		reply := n.Do("PING")
		return !strings.HasPrefix(reply, "-IOERR") && !strings.HasPrefix(reply, "-LOADING") && n.readID()
	})
	return n
}

// readID sets n.ID, and returns false if it is too early for that. It sends nothing to a standalone
// server, whose error counters a test may compare.
func (n *Node) readID() bool {
	enabled := false
	for i, arg := range n.Argv[1:] {
		if n.Argv[i] == "--cluster-enabled" {
			enabled = arg == "yes"
		}
	}
	if !enabled {
		return true
	}
	id := n.Reply("CLUSTER", "MYID")
	if id.Err() != nil {
		return strings.HasPrefix(id.Text(), "NOAUTH") // the test has given Client no password
	}
	n.ID = id.Text()
	return true
}

// Stop sends SIGTERM and requires a successful exit.
func (n *Node) Stop() {
	n.T.Helper()
	n.Signal(syscall.SIGTERM)
	n.AwaitExit()
}

// Shutdown sends SHUTDOWN with the given options and requires a successful exit.
func (n *Node) Shutdown(options ...string) {
	n.T.Helper()
	n.Do("SHUTDOWN", options)
	n.AwaitExit()
}

// AwaitExit waits until the process has exited, and requires status 0.
func (n *Node) AwaitExit() {
	n.T.Helper()
	if code := n.ExitCode(); code != 0 {
		n.T.Fatalf("%s exited with status %d", n.Addr(), code)
	}
}

// ExitCode waits until the process has exited and returns its status.
func (n *Node) ExitCode() int {
	n.T.Helper()
	return n.Code(n.Patience)
}

// Restart is Stop followed by Start.
func (n *Node) Restart() {
	n.T.Helper()
	n.Stop()
	n.Start()
}

// Path returns the path of a file in the node's directory.
func (n *Node) Path(name string) string { return filepath.Join(n.Dir, name) }

// ReadFile returns the content of a file in the node's directory.
func (n *Node) ReadFile(name string) string {
	n.T.Helper()
	content, err := os.ReadFile(n.Path(name))
	require.NoError(n.T, err)
	return string(content)
}

// WriteFile writes a file in the node's directory.
func (n *Node) WriteFile(name, content string) {
	n.T.Helper()
	require.NoError(n.T, os.WriteFile(n.Path(name), []byte(content), 0o644))
}

// Memory returns a size from /proc/PID/status, such as VmRSS or VmHWM, in bytes.
func (n *Node) Memory(name string) int {
	n.T.Helper()
	status, err := os.ReadFile("/proc/" + strconv.Itoa(n.PID()) + "/status")
	require.NoError(n.T, err)
	kb, err := strconv.Atoi(strings.TrimSuffix(Field(string(status), name), " kB"))
	require.NoError(n.T, err, name)
	return kb << 10
}
