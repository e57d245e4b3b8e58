package proc

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/internal/quiet"
)

// Process is a program that a test starts, and starts again as often as it likes. It ends with the test, or with the test's
// process, however that ends.
type Process struct {
	// Argv are the program and its arguments, Env what stands beside this process' own environment. They hold from the next
	// Start on.
	Argv, Env []string
	// Out is what it has printed on both outputs since its last start. Err, if not nil, takes the standard error's part.
	Out, Err *Output
	// Stdin is its standard input; nil is an empty one.
	Stdin io.Reader
	// BeforeReap, if set at a start, runs on Linux after the process has exited, while /proc still has its counters.
	BeforeReap func()

	t     testing.TB
	cmd   *exec.Cmd     // nil before the first Start
	ended chan struct{} // closed when it has ended
}

// Prepare describes a process and does not start it yet. A test that failed shows the end of what it printed.
func Prepare(t testing.TB, argv ...string) *Process {
	p := &Process{t: t, Argv: argv, Out: new(Output)}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() && p.cmd != nil && p.Out.String()+p.errors() != "" {
			t.Logf("the end of what %v printed:\n%s%s", p.Argv, Tail(p.Out.String(), 40), Tail(p.errors(), 40))
		}
	})
	return p
}

func (p *Process) errors() string {
	if p.Err == nil {
		return ""
	}
	return "\nstandard error:\n" + p.Err.String()
}

// Start starts it. REQUIRES: it does not run.
func (p *Process) Start() {
	p.t.Helper()
	quiet.RequireFor(p.t, p.Argv)
	p.Out = new(Output)
	p.cmd, p.ended = exec.Command(p.Argv[0], p.Argv[1:]...), make(chan struct{})
	p.cmd.Env = append(os.Environ(), p.Env...)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = p.Stdin, p.Out, p.Out
	p.cmd.WaitDelay = 10 * time.Second // a child of its own may live on and keep the outputs open
	if p.Err != nil {
		p.Err = new(Output)
		p.cmd.Stderr = p.Err
	}
	if err := Start(p.cmd); err != nil {
		p.t.Fatal(err)
	}
	cmd, ended, beforeReap := p.cmd, p.ended, p.BeforeReap
	go func() {
		if beforeReap != nil && awaitZombie(cmd.Process.Pid) {
			beforeReap()
		}
		_ = cmd.Wait() // how it ended is told by ProcessState
		close(ended)
	}()
}

// Serve is Start that returns once the process answers as ok wants, which is asked again and again.
func (p *Process) Serve(limit time.Duration, ok func() bool) {
	p.t.Helper()
	p.Start()
	ready := false
	Poll(limit, func() bool {
		ready = ok()
		return ready || p.HasEnded()
	})
	if !ready {
		p.t.Fatalf("%v exited or did not answer within %v", p.Argv, limit) // the cleanup of Prepare logs its output
	}
}

// Listens reports whether somebody takes connections at an address.
func Listens(addr string) bool {
	c, err := net.Dial("tcp", addr)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// PID is its number.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended is closed once it has ended. It is the present run's.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// HasEnded reports whether it has.
func (p *Process) HasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Running reports whether the process has been started and has not exited.
func (p *Process) Running() bool { return p.cmd != nil && !p.HasEnded() }

// Signal sends a signal, if it runs.
func (p *Process) Signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// Stopped reports whether a signal has stopped the process and nobody woke it.
func (p *Process) Stopped() bool {
	if runtime.GOOS != "linux" { // no /proc
		state, err := exec.Command("ps", "-o", "state=", "-p", fmt.Sprint(p.PID())).Output()
		return err == nil && strings.Contains(string(state), "T")
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	return err == nil && strings.Contains(string(stat), ") T ")
}

// Freeze stops the process and returns when it is: until then it goes on answering.
func (p *Process) Freeze() {
	p.Signal(syscall.SIGSTOP)
	for !p.Stopped() && !p.HasEnded() {
		runtime.Gosched()
	}
}

// Code waits until it has ended by itself and returns its exit code.
func (p *Process) Code(limit time.Duration) int {
	p.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(limit):
		p.t.Fatalf("%v does not end within %v", p.Argv, limit)
	}
	return p.cmd.ProcessState.ExitCode()
}

// Kill is kill -9, also of a process that was stopped by a signal; it waits for the end.
func (p *Process) Kill() {
	if p.cmd != nil {
		p.Signal(syscall.SIGKILL)
		<-p.ended
	}
}

// starts is where Start's calls are made.
var starts = struct {
	sync.Once
	calls chan func()
}{calls: make(chan func())}

// Start is cmd.Start of a process that does not outlive this one, on Linux. The kernel ends it with the thread that started it,
// so one thread starts them all, and stays.
func Start(cmd *exec.Cmd) error {
	starts.Do(func() {
		go func() {
			runtime.LockOSThread()
			for call := range starts.calls {
				call()
			}
		}()
	})
	diesWithUs(cmd)
	done := make(chan error, 1)
	starts.calls <- func() { done <- cmd.Start() }
	return <-done
}

// Redis is the redis-server of this machine. A test that needs it is skipped without.
func Redis(t testing.TB) string {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip("redis-server is not installed; scripts/test.sh installs it")
	}
	return program
}

// Peers are the programs called name of the later Redises and Valkeys that scripts/test.sh has installed where it could, in
// SEXTANT_PEERS/SERVER=VERSION/bin. A test that needs some is skipped without.
func Peers(t testing.TB, name string) []string {
	t.Helper()
	dir := os.Getenv("SEXTANT_PEERS")
	found, err := filepath.Glob(filepath.Join(dir, "*", "bin", name))
	if err != nil {
		t.Fatal(err)
	}
	if dir == "" || len(found) == 0 {
		t.Skip("no later servers: scripts/test.sh installs them with micromamba where there is one")
	}
	return found
}

// PinnedRedis returns the program of the Redis release among Peers. Without it, the test is skipped.
func PinnedRedis(t testing.TB) string {
	t.Helper()
	for _, program := range Peers(t, "redis-server") {
		if strings.HasPrefix(PeerOf(program), "redis-server=8.8") {
			return program
		}
	}
	t.Skip("Redis 8.8 is not installed")
	return ""
}

// PeerOf is the server and version that a program of Peers belongs to.
func PeerOf(program string) string { return filepath.Base(filepath.Dir(filepath.Dir(program))) }

// ServeRedis starts the real redis-server and returns once it has loaded what there is. It listens at a unix socket: a port could be
// taken by others.
func ServeRedis(t testing.TB, args ...string) (p *Process, socket string) {
	t.Helper()
	program := Redis(t)
	dir, err := os.MkdirTemp("", "redis") // t.TempDir's name is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket = filepath.Join(dir, "s")
	p = Prepare(t, append([]string{program, "--port", "0", "--unixsocket", socket}, args...)...)
	p.Serve(Patience, func() bool { return pongs(socket) })
	return p, socket
}

// pongs reports whether a server answers PING with PONG: one that is loading does not.
func pongs(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return false
	}
	defer conn.Close()
	answer := make([]byte, len("+PONG"))
	_, _ = io.WriteString(conn, "PING\r\n")
	_, err = io.ReadFull(conn, answer)
	return err == nil && string(answer) == "+PONG"
}
