// Package monitoring tests the probes, the metrics, the alert rules and the dashboard against real processes.
package monitoring

import (
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const patience = time.Minute

var binary string

func TestMain(m *testing.M) { proc.MainWithSextant(m, &binary) }

type node struct {
	*proc.Process
	t                *testing.T
	port, addr, http string
}

func start(t *testing.T, directives ...string) *node {
	return startProgram(t, append([]string{binary, "--save", "", "--repl-diskless-sync-delay", "0"}, directives...)...)
}

func startProgram(t *testing.T, argv ...string) *node {
	port, web := strconv.Itoa(proc.FreePort(t)), strconv.Itoa(proc.FreePort(t))
	n := &node{t: t, port: port, addr: "127.0.0.1:" + port, http: "127.0.0.1:" + web}
	n.Process = proc.Prepare(t, append(argv, "--bind", "127.0.0.1", "--port", port, "--http-port", web, "--dir", t.TempDir())...)
	n.Serve(patience, func() bool { return proc.Listens(n.http) })
	eventually(t, func(c *assert.CollectT) { // the HTTP port opens before the node accepts all commands
		_, reason := get(c, n.http+"/readyz")
		require.NotContains(c, reason, "load")
	})
	return n
}

// send sends a command on a new connection and does not wait for the reply.
func (n *node) send(argv ...string) *client.Client {
	c, err := client.Dial(n.t.Context(), n.addr, client.Options{Timeout: patience, IOTimeout: patience})
	require.NoError(n.t, err)
	n.t.Cleanup(func() { _ = c.Close() })
	require.NoError(n.t, c.Send(argv...))
	require.NoError(n.t, c.Flush())
	return c
}

// do returns the text of the reply, which may be an error.
func (n *node) do(argv ...string) string {
	v, err := n.send(argv...).Receive()
	if err != nil {
		return err.Error()
	}
	return v.Text()
}

func get(t require.TestingT, url string) (status int, body string) {
	r, err := (&http.Client{Timeout: patience}).Get("http://" + url)
	require.NoError(t, err)
	defer func() { _ = r.Body.Close() }()
	text, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	return r.StatusCode, string(text)
}

func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, patience, 100*time.Millisecond)
}

// await waits until path has the status and contains text.
func (n *node) await(path string, status int, text string) {
	n.t.Helper()
	eventually(n.t, func(c *assert.CollectT) {
		got, body := get(c, n.http+path)
		require.Contains(c, body, text)
		require.Equal(c, status, got)
	})
}
