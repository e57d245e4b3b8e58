package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// waitLimit bounds every wait for a server.
const waitLimit = 2 * time.Minute

// program is a server binary with the flags of all its instances.
type program struct {
	name, path string
	flags      []string
	env        []string // in addition to the benchmark's own
	threaded   bool     // a peer with I/O threads
}

func peer(path string) program {
	version := string(must(exec.Command(path, "--version").Output()))
	return program{name: regexp.MustCompile(`(?s) server v=(\S+).*`).ReplaceAllString(version, " $1"), path: path}
}

// with returns the program with more flags.
func (p program) with(flags ...string) program {
	p.flags = slices.Concat(p.flags, flags)
	return p
}

// server is a process and its control connection. That connection uses a private socket, so an unrelated server on the port gets no
// control command.
type server struct {
	program
	dir     string
	port    int
	process *exec.Cmd
	exited  chan struct{}
	control *client.Client // nil until the server has accepted it
}

// secondPort is the offset of a server's TLS or endpoint port.
const secondPort = 100

// reserve returns a server that has a port and a directory, but no process yet.
func (b *bench) reserve(p program) *server {
	s := &server{program: p, dir: must(os.MkdirTemp(b.dir, "server")), port: b.firstPort + len(b.running)}
	b.running = append(b.running, s)
	return s
}

func (b *bench) start(p program, flags ...string) *server {
	return b.launch(b.reserve(p), flags...)
}

// launch starts the process of s, and waits until it has loaded its data.
func (b *bench) launch(s *server, flags ...string) *server {
	b.spawn(s, slices.Concat(s.flags, flags,
		[]string{"--bind", "127.0.0.1", "--port", strconv.Itoa(s.port), "--unixsocket", filepath.Join(s.dir, "sock"), "--dir", s.dir, "--save", ""})...)
	s.await("\nloading:0", "INFO", "persistence")
	return s
}

func (b *bench) spawn(s *server, args ...string) {
	output := must(os.Create(filepath.Join(s.dir, "log")))
	defer output.Close()
	process, exited := exec.Command(s.path, args...), make(chan struct{})
	process.Stdout, process.Stderr, process.SysProcAttr = output, output, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	process.Env = append(os.Environ(), s.env...)
	b.launches++
	if b.train {
		process.Env = append(process.Env, fmt.Sprintf("SEXTANT_CPUPROFILE=%s/%d.prof", b.dir, b.launches))
	}
	check(process.Start())
	go func() {
		_ = process.Wait() // waitFor reports an early exit with the log
		close(exited)
	}()
	s.process, s.exited = process, exited
}

func (s *server) stop(signal syscall.Signal) {
	_ = s.process.Process.Signal(signal) // it may have exited
	select {
	case <-s.exited:
	case <-time.After(waitLimit):
		log.Fatalf("%s did not stop", s.name)
	}
	if s.control != nil {
		_ = s.control.Close()
		s.control = nil
	}
}

// stopAll stops the servers, the latest first, and deletes their data.
func (b *bench) stopAll() {
	signal := syscall.SIGKILL
	if b.train {
		signal = syscall.SIGTERM // a server writes its profile when it stops
	}
	for _, s := range slices.Backward(b.running) {
		s.stop(signal)
		check(os.RemoveAll(s.dir))
	}
	b.running = nil
}

// refusal is an error reply.
type refusal string

func (r refusal) Error() string { return string(r) }

func (s *server) try(argv ...string) (reply resp.Value, err error) {
	if s.control == nil {
		s.control, err = client.Dial(context.Background(), filepath.Join(s.dir, "sock"), client.Options{Network: "unix", IOTimeout: waitLimit})
		if err != nil {
			return reply, err
		}
	}
	if reply, err = s.control.Do(argv...); err == nil && reply.Err() != nil {
		err = refusal(reply.Text())
	}
	return reply, err
}

func (s *server) do(argv ...string) resp.Value {
	reply, err := s.try(argv...)
	if err != nil {
		log.Fatalf("%s: %s: %v", s.name, argv[0], err)
	}
	return reply
}

// await repeats a command until its reply contains text.
func (s *server) await(text string, argv ...string) {
	s.waitFor(fmt.Sprintf("%q from %s", text, argv), func() bool {
		reply, err := s.try(argv...)
		return err == nil && strings.Contains(reply.Text(), text)
	})
}

// waitFor polls, because another process has no signal to wait on.
func (s *server) waitFor(what string, done func() bool) {
	for deadline := time.After(waitLimit); !done(); {
		select {
		case <-time.After(10 * time.Millisecond):
			continue
		case <-s.exited:
		case <-deadline:
		}
		output := must(os.ReadFile(filepath.Join(s.dir, "log")))
		log.Fatalf("%s: no %s:\n%s", s.name, what, output[max(len(output)-1000, 0):])
	}
}

// cpu returns the CPU time of all threads of the servers.
func cpu(servers ...*server) (sum time.Duration) {
	const schedClock = 2
	for _, s := range servers {
		var t unix.Timespec
		check(unix.ClockGettime(int32(^s.process.Process.Pid<<3|schedClock), &t))
		sum += time.Duration(t.Nano())
	}
	return sum
}

// resident returns the server's anonymous resident memory in bytes.
func (s *server) resident() float64 {
	status := must(os.ReadFile(fmt.Sprintf("/proc/%d/status", s.process.Process.Pid)))
	return 1024 * must(strconv.ParseFloat(string(regexp.MustCompile(`RssAnon:\s*(\d+)`).FindSubmatch(status)[1]), 64))
}
