//go:build integration

package compat

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/integration/proc"
)

// startInTerminal starts cmd on a new pseudo-terminal, and returns the keyboard and the output.
func startInTerminal(t *testing.T, cmd *exec.Cmd) (io.Writer, *proc.Output) {
	control, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = control.Close() })
	fd := int(control.Fd())
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 120}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	require.NoError(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, tty.Close())
	output := new(proc.Output)
	go func() { _, _ = io.Copy(output, control) }()
	return control, output
}

func TestBuiltInClientPrompt(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t).Start()
	history := filepath.Join(t.TempDir(), "history")
	require.NoError(t, os.WriteFile(history, []byte("INCRBY n 41\n"), 0o600))
	cmd := exec.CommandContext(t.Context(), proc.Binary(), "cli", "-p", fmt.Sprint(n.Port))
	cmd.Env = []string{"TERM=xterm", "INPUTRC=/dev/null", "HOME=" + t.TempDir(), "REDISCLI_HISTFILE=" + history}
	keyboard, output := startInTerminal(t, cmd)
	defer func() {
		if t.Failed() {
			t.Logf("terminal output: %q", output)
		}
	}()

	// press types keys, and waits for the texts to appear in order.
	press := func(keys string, texts ...string) {
		from := len(output.String())
		_, err := io.WriteString(keyboard, keys)
		require.NoError(t, err)
		for _, text := range texts {
			proc.Await(t, fmt.Sprintf("%q after %q", text, keys), func() bool { return strings.Contains(output.String()[from:], text) })
			from += strings.Index(output.String()[from:], text) + len(text)
		}
	}
	prompt := n.Addr() + "> "
	proc.Await(t, "the first prompt", func() bool { return strings.Contains(output.String(), prompt) })
	press("\x1b[A", "INCRBY n 41")
	press("\r", "(integer) 41", prompt)
	press("incrbyf\t", "key increment")
	press(" n 0.5\r", `"41.5"`, prompt)
	press("ECHO é\r", `"\xc3\xa9"`, prompt)
	press("BLPOP list 0\r")
	n.AwaitInfo("blocked_clients", "1")
	press("\x03", "^C", prompt)
	n.AwaitInfo("blocked_clients", "0")
	press("SELECT 2\r", "OK", n.Addr()+"[2]> ")
	press("\x04")
	require.NoError(t, cmd.Wait())

	saved, err := os.ReadFile(history)
	require.NoError(t, err)
	assert.Contains(t, string(saved), "ECHO é\nBLPOP list 0\nSELECT 2\n")
}
