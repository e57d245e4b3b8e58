package watch

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/sextantdb/sextant/cluster/sentinel"
)

// executable reports whether this process may run a file.
func executable(path string) bool { return syscall.Access(path, 1) == nil }

// notRunnable is the exit code of a script that could not be started: it is not tried again.
const notRunnable = 2

// startScriptLocked starts a script. It has our standard output, and no connection of ours. REQUIRES: w.mu.
func (w *Watcher) startScriptLocked(s sentinel.Script) {
	cmd := exec.Command(s.Argv[0], s.Argv[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	err := cmd.Start()
	if err == nil {
		w.scripts[s.ID] = cmd.Process
		w.m.ScriptStarted(s.ID, cmd.Process.Pid)
	}
	go func() {
		signal, code := 0, notRunnable
		if err == nil {
			_ = cmd.Wait() // how it ended is told by ProcessState
			code = cmd.ProcessState.ExitCode()
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
				signal, code = int(status.Signal()), 0
			}
		}
		_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) {
			delete(w.scripts, s.ID)
			m.ScriptEnded(now, s.ID, signal, code)
		})
	}()
}
