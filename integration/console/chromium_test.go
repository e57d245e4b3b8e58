//go:build integration

package console_test

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// browser drives headless Chromium through its DevTools pipe, which carries NUL-terminated JSON.
// The test needs too few methods to justify compiling a generated client.
type browser struct {
	t       *testing.T
	in, out *os.File
	replies *bufio.Reader
	session string
	id      int
	inStep  bool
	missed  string // what the current attempt at a step did not find

	width, height int // of the last resize
}

type devtoolsResult struct {
	TargetID, SessionID string
	Data                []byte
	Result              struct{ Value json.RawMessage }
}

func startBrowser(t *testing.T) *browser {
	path, err := exec.LookPath(cmp.Or(os.Getenv("SEXTANT_CHROMIUM"), "chromium"))
	if err != nil {
		t.Skip("Chromium is not installed; scripts/test.sh installs it, or set SEXTANT_CHROMIUM")
	}
	profile, err := os.MkdirTemp("", "chromium") // not t.TempDir: helper processes may write while they exit
	require.NoError(t, err)
	cmd := exec.Command(path, "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--window-size=1440,1000", "--remote-debugging-pipe", "--user-data-dir="+profile)
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	theirIn, in, err := os.Pipe()
	require.NoError(t, err)
	out, theirOut, err := os.Pipe()
	require.NoError(t, err)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	require.NoError(t, proc.Start(cmd))
	_, _ = theirIn.Close(), theirOut.Close()
	t.Cleanup(func() {
		_, _, _ = in.Close(), out.Close(), cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait()
		_ = os.RemoveAll(profile)
	})
	b := &browser{t: t, in: in, out: out, replies: bufio.NewReader(out)}
	target := b.call("Target.createTarget", `{"url":"about:blank"}`).TargetID
	b.session = b.call("Target.attachToTarget", `{"flatten":true,"targetId":`+quote(target)+`}`).SessionID
	b.call("Runtime.enable", "{}")
	return b
}

func quote(s string) string {
	text, _ := json.Marshal(s) // a string cannot fail
	return string(text)
}

// call also fails the test if the page has thrown an exception.
func (b *browser) call(method, params string) devtoolsResult {
	b.t.Helper()
	b.id++
	_, err := fmt.Fprintf(b.in, `{"id":%d,"sessionId":%q,"method":%q,"params":%s}`+"\x00", b.id, b.session, method, params)
	require.NoError(b.t, err)
	require.NoError(b.t, b.out.SetReadDeadline(time.Now().Add(2*proc.Patience)))
	for {
		raw, err := b.replies.ReadBytes(0)
		require.NoError(b.t, err, method)
		var message struct {
			ID     int
			Method string
			Result devtoolsResult
		}
		require.NoError(b.t, json.Unmarshal(raw[:len(raw)-1], &message))
		require.NotEqual(b.t, "Runtime.exceptionThrown", message.Method, "%s", raw)
		if message.ID == b.id {
			return message.Result
		}
	}
}

// eval returns the value of an expression as JSON, or "" if it failed.
func (b *browser) eval(expression string) string {
	return string(b.call("Runtime.evaluate", `{"returnByValue":true,"expression":`+quote(expression)+`}`).Result.Value)
}

// with waits for an element that contains text, and runs a statement on it as el.
func (b *browser) with(selector, text, statement string) {
	b.t.Helper()
	script := fmt.Sprintf(`[...document.querySelectorAll(%s)].some(el => { if (!el.textContent.includes(%s)) return false; %s; return true })`,
		quote(selector), quote(text), statement)
	limit := proc.Patience
	if b.inStep {
		limit = 10 * time.Second // longer than the page waits for a request
	}
	if b.missed == "" && !proc.Poll(limit, func() bool { return b.eval(script) == "true" }) {
		b.missed = fmt.Sprintf("no %s contains %q. The page shows:\n%s", selector, text, strings.ReplaceAll(b.eval("document.body.innerText"), `\n`, "\n"))
	}
	require.True(b.t, b.inStep || b.missed == "", b.missed)
}

// onPage opens a page and runs step. It starts again if an element does not appear, because on a busy
// machine a request can time out, and most pages do not repeat theirs.
func (b *browser) onPage(title string, step func()) {
	b.t.Helper()
	b.inStep = true
	defer func() { b.inStep = false }()
	for deadline := time.Now().Add(2 * proc.Patience); ; b.missed = "" {
		for _, page := range []string{"Timeline", title} { // leaving a page resets it
			b.click("nav a", page)
			b.see("nav [aria-current]", page)
		}
		step()
		if b.missed == "" {
			return
		}
		require.True(b.t, time.Now().Before(deadline), b.missed)
	}
}

func (b *browser) see(selector, text string)   { b.t.Helper(); b.with(selector, text, "") }
func (b *browser) click(selector, text string) { b.t.Helper(); b.with(selector, text, "el.click()") }

// resize sets the size of the page. 0 restores that of the window.
func (b *browser) resize(width, height int) {
	b.width, b.height = width, height
	b.call("Emulation.setDeviceMetricsOverride", fmt.Sprintf(`{"width":%d,"height":%d,"deviceScaleFactor":1,"mobile":false}`, width, height))
}

// screenshot saves the page, also in a narrow window, if SEXTANT_SCREENSHOTS names a directory.
func (b *browser) screenshot(name string) {
	dir := os.Getenv("SEXTANT_SCREENSHOTS")
	if dir == "" {
		return
	}
	save := func(name string) {
		require.NoError(b.t, os.WriteFile(filepath.Join(dir, name+".png"), b.call("Page.captureScreenshot", "{}").Data, 0o644))
	}
	save(name)
	defer b.resize(b.width, b.height)
	b.resize(480, 1400)
	save(name + "-narrow")
}
