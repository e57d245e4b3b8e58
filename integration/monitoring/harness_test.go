//go:build integration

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
)

func TestMain(m *testing.M) { proc.Main(m) }

// node is a server with its probes and metrics at the address http.
type node struct {
	*proc.Node
	http string
}

func start(t *testing.T, directives ...string) *node {
	return withHTTP(proc.NewNode(t, append([]string{"--save", "", "--repl-diskless-sync-delay", "0"}, directives...)...))
}

// withHTTP starts n with an HTTP port.
func withHTTP(n *proc.Node) *node {
	port := strconv.Itoa(proc.FreePort(n.T))
	n.Directives = append(n.Directives, "--http-port", port)
	started := &node{Node: n.Start(), http: "127.0.0.1:" + port}
	eventually(n.T, func(c *assert.CollectT) { // a node with a password answers NOAUTH while it loads
		_, reason := get(c, started.http+"/readyz")
		require.NotContains(c, reason, "load")
	})
	return started
}

// send sends a command on a new connection and does not wait for the reply.
func (n *node) send(argv ...string) {
	c := n.Dial()
	require.NoError(n.T, c.Send(argv...))
	require.NoError(n.T, c.Flush())
}

func get(t require.TestingT, url string) (status int, body string) {
	r, err := (&http.Client{Timeout: proc.Patience}).Get("http://" + url)
	require.NoError(t, err)
	defer func() { _ = r.Body.Close() }()
	text, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	return r.StatusCode, string(text)
}

// eventually is proc.Await for assertions, and reports the last ones that failed.
func eventually(t testing.TB, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, proc.Patience, 100*time.Millisecond)
}

// await waits until path has the status and contains text.
func (n *node) await(path string, status int, text string) {
	n.T.Helper()
	eventually(n.T, func(c *assert.CollectT) {
		got, body := get(c, n.http+path)
		require.Contains(c, body, text)
		require.Equal(c, status, got)
	})
}
