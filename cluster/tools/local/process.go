package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const (
	// stopTimeout is how long a node may take to save and exit before it is killed.
	stopTimeout = 20 * time.Second
	// pingTimeout bounds one readiness probe. On macOS, a probe that precedes the node's bind reaches any program that listens on the
	// wildcard address, as AirPlay does on port 7000.
	pingTimeout = time.Second
	// roleTimeout bounds the query for a node's role.
	roleTimeout = 5 * time.Second
	// nodeTimeoutMillis is short, because local clusters are for trying out failover. A directive overrides it.
	nodeTimeoutMillis = "5000"
	// keptOutputBytes and shownOutputLines bound the output reported for a failed node.
	keptOutputBytes  = 16 << 10
	shownOutputLines = 12
)

// process is the process of one node.
type process struct {
	port     int
	password string
	dir, log string
	cmd      *exec.Cmd
	done     chan struct{} // closed when the process has exited
	output   tailBuffer    // owned by cmd until done is closed
}

// tailBuffer keeps the last keptOutputBytes written to it.
type tailBuffer []byte

func (b *tailBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	*b = (*b)[max(0, len(*b)-keptOutputBytes):]
	return len(p), nil
}

func (c *Cluster) startProcess(port, httpPort, endpointPort, readerPort int) (*process, error) {
	dir := c.dir.nodeDir(port)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, unusableDir(err)
	}
	p := &process{port: port, password: c.password, dir: dir, log: filepath.Join(dir, "sextant.log"), done: make(chan struct{})}
	args := []string{"--bind", "127.0.0.1", "--cluster-enabled", "yes",
		"--cluster-config-file", stateFile, "--cluster-node-timeout", nodeTimeoutMillis, "--dir", dir, "--logfile", p.log,
		"--shutdown-on-sigterm", "force"} // an orphaned node must exit even if it cannot save
	args = append(args, c.opts.Directives...)
	if httpPort != 0 {
		args = append(args, "--http-port", strconv.Itoa(httpPort))
	}
	if endpointPort != 0 {
		args = append(args, "--cluster-endpoint-port", strconv.Itoa(endpointPort))
	}
	if readerPort != 0 {
		args = append(args, "--cluster-endpoint-reader-port", strconv.Itoa(readerPort))
	}
	p.cmd = exec.Command(c.opts.Executable, "server", "--port", strconv.Itoa(port), "-")
	p.cmd.Stdin = strings.NewReader(node.ConfigText(args)) // arguments would show passwords in the process list
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	p.cmd.SysProcAttr = processAttr()
	started := make(chan error)
	go func() {
		// Linux sends the parent-death signal when the thread that started the child exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.cmd.Start()
		started <- err
		if err != nil {
			return
		}
		_ = p.cmd.Wait() // ProcessState has the outcome
		close(p.done)
		exit := Exit{Port: port, Pid: p.cmd.Process.Pid, Cause: p.exitCause(), Log: p.log}
		if p.cmd.ProcessState.ExitCode() > 0 {
			exit.Output = p.lastOutput()
		}
		c.exits <- exit
	}()
	if err := <-started; err != nil {
		return nil, session.Errorf("", "node %d cannot be started: %v", port, err)
	}
	return p, nil
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// call runs one command on a new connection. It returns an error reply as an error.
func (p *process) call(ctx context.Context, argv ...string) (resp.Value, error) {
	conn, err := client.Dial(ctx, loopback(p.port), client.Options{Password: p.password})
	if err != nil {
		return resp.Value{}, err
	}
	defer conn.Close()
	v, err := conn.DoContext(ctx, argv...)
	if err != nil {
		return v, err
	}
	return v, v.Err()
}

// awaitReady waits until the node has loaded its data and answers PING.
func (p *process) awaitReady(ctx context.Context) error {
	state := "it does not answer"
	for {
		attempt, cancel := context.WithTimeout(ctx, pingTimeout)
		_, err := p.call(attempt, "PING")
		cancel()
		if err == nil {
			return nil
		}
		if reply, ok := errors.AsType[resp.Error](err); ok {
			state = reply.Error()
			if reply.Code() == "NOAUTH" || reply.Code() == "WRONGPASS" {
				return session.Errorf("Pass the password after -- as --requirepass.", "node %d: %s", p.port, state)
			}
		}
		select {
		case <-p.done:
			return session.Errorf(p.advice(), "node %d exited during startup: %s\n%s", p.port, p.exitCause(), p.lastOutput())
		case <-ctx.Done():
			return session.Errorf("Its log is "+p.log, "timed out waiting for node %d (pid %d): %s", p.port, p.cmd.Process.Pid, state)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (p *process) isReplica(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	v, err := p.call(ctx, "ROLE")
	return err == nil && len(v.Elems) > 0 && v.Elems[0].Text() == "slave"
}

// stop always ends the process. It returns an error if the node did not save its data.
func (p *process) stop(ctx context.Context) (unsaved error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	// SHUTDOWN reports a failed save. SIGTERM does not, but it needs no password and always works.
	if _, err := p.call(ctx, "SHUTDOWN"); errors.Is(err, resp.ErrShutdown) {
		unsaved = fmt.Errorf("could not save (its log is %s)", p.log)
		if _, err := os.Stat(p.dir); err != nil {
			unsaved = fmt.Errorf("could not save: %w", err)
		}
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // fails only if it has exited
	select {
	case <-p.done:
		return unsaved
	case <-ctx.Done():
	}
	_ = p.cmd.Process.Kill()
	<-p.done
	return fmt.Errorf("was killed before it had shut down (its log is %s)", p.log)
}

// exitCause describes how the process ended. REQUIRES: it has exited.
func (p *process) exitCause() string {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	switch {
	case ok && status.Signaled():
		return fmt.Sprintf("killed by signal %d (%s)", status.Signal(), status.Signal())
	case p.cmd.ProcessState.Success():
		return "it was shut down"
	}
	return fmt.Sprintf("exit code %d", p.cmd.ProcessState.ExitCode())
}

// lastOutput returns the end of the output or, if there is none, of the log. REQUIRES: it has exited.
func (p *process) lastOutput() string {
	text := string(p.output)
	if strings.TrimSpace(text) == "" {
		content, _ := os.ReadFile(p.log)
		text = string(content)
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return "    " + strings.Join(lines[max(0, len(lines)-shownOutputLines):], "\n    ")
}

// advice suggests the next step for a node that failed. REQUIRES: it has exited.
func (p *process) advice() string {
	output := p.lastOutput()
	switch {
	case strings.Contains(output, syscall.ENOSPC.Error()):
		return "Free space on that disk, or choose another --dir."
	case strings.Contains(output, "already used by a different"):
		return "Another process uses this node's files: see fuser " + filepath.Join(p.dir, stateFile) + ", or choose another --dir."
	case strings.Contains(output, "ould not create server TCP") || strings.Contains(output, "Failed listening"):
		return "Choose other ports with --port."
	case strings.Contains(output, "cluster configuration file"):
		return "Restore that file, or remove the node's directory " + p.dir + " so that it rejoins as a new replica."
	}
	return "Its log is " + p.log
}
