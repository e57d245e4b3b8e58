// Package process manages state that belongs to the operating system process rather than to a node:
// daemonizing, supervisor notifications, the PID file, the title, and resource limits.
package process

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// daemonEnv is set in the environment of the detached process.
const daemonEnv = "SEXTANT_DAEMON"

// ShouldDaemonize reports whether the process must detach. A supervised process never does, because
// the supervisor watches the process it started.
func ShouldDaemonize(v *config.Values) bool {
	return v.Daemonize && os.Getenv(daemonEnv) == "" && Supervisor(v) == "no"
}

// Daemonize restarts the program in a new session, passes it stdin, and returns the parent's exit code.
func Daemonize(stdin []byte, stderr io.Writer) int {
	exe, err := os.Executable()
	if err != nil {
		fmt.Fprintf(stderr, "Can't daemonize: %v\n", err)
		return 1
	}
	child := exec.Command(exe, os.Args[1:]...)
	child.Args[0] = os.Args[0]
	child.Env = append(os.Environ(), daemonEnv+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, err := child.StdinPipe()
	if err == nil {
		err = child.Start()
	}
	if err == nil {
		_, err = in.Write(stdin)
		in.Close()
	}
	if err != nil {
		fmt.Fprintf(stderr, "Can't daemonize: %v\n", err)
		return 1
	}
	return 0
}

// ReplayStdin makes text the content of standard input, so that the program reads it again after an exec.
func ReplayStdin(text []byte) error {
	if len(text) == 0 {
		return nil
	}
	r, w, err := os.Pipe() // a file would put passwords on disk
	if err != nil {
		return err
	}
	defer r.Close()
	defer w.Close()
	_ = w.SetWriteDeadline(time.Now().Add(time.Second)) // the pipe has no reader yet, so the text must fit its buffer
	if _, err := w.Write(text); err != nil {
		return fmt.Errorf("passing on the configuration from standard input: %w", err)
	}
	return unix.Dup2(int(r.Fd()), 0)
}

func pidFile(v *config.Values) string {
	if v.PIDFile == "" && v.Daemonize {
		return "/var/run/redis.pid"
	}
	return v.PIDFile
}

// WritePIDFile writes the PID file, if the configuration calls for one.
func WritePIDFile(v *config.Values) error {
	name := pidFile(v)
	if name == "" {
		return nil
	}
	if err := os.WriteFile(name, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		return fmt.Errorf("Failed to write PID file: %w", config.Strerror(err))
	}
	return nil
}

// RemovePIDFile undoes WritePIDFile.
func RemovePIDFile(v *config.Values, log *logging.Log) {
	if name := pidFile(v); name != "" {
		log.Notice("Removing the pid file.")
		_ = os.Remove(name) // it may never have been written
	}
}
