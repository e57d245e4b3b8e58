// Package console_test tests the web console against real server processes.
package console_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const patience = time.Minute

var binary string

func TestMain(m *testing.M) { proc.MainWithSextant(m, &binary) }

type node struct {
	*proc.Process
	t         *testing.T
	addr, url string
	options   client.Options
}

// startNode starts a server that accepts options. With TLS, it has no plain port and serves HTTPS.
func startNode(t *testing.T, options client.Options, directives ...string) *node {
	ports := proc.FreePorts(t, 2)
	port, httpPort := strconv.Itoa(ports[0]), strconv.Itoa(ports[1])
	n := &node{t: t, addr: "127.0.0.1:" + port, url: "http://127.0.0.1:" + httpPort, options: options}
	argv := []string{binary, "server", "--port", port, "--http-port", httpPort, "--bind", "127.0.0.1", "--dir", t.TempDir(), "--save", "",
		"--repl-diskless-sync-delay", "0", "--requirepass", options.Password, "--masterauth", options.Password}
	if options.TLS != nil {
		argv = append(argv, "--port", "0", "--tls-port", port, "--http-tls", "yes")
		n.url = "https://127.0.0.1:" + httpPort
	}
	n.Process = proc.Prepare(t, append(argv, directives...)...)
	n.Serve(patience, func() bool { _, err := n.try("DBSIZE"); return err == nil })
	return n
}

// startCluster forms three shards. flags go to the create command.
func startCluster(t *testing.T, replicas int, options client.Options, flags []string, directives ...string) (nodes []*node) {
	argv := append([]string{"cluster", "create", "--yes", "--replicas", strconv.Itoa(replicas)}, flags...)
	for range 3 * (1 + replicas) {
		n := startNode(t, options, append([]string{"--cluster-enabled", "yes"}, directives...)...)
		nodes, argv = append(nodes, n), append(argv, n.addr)
	}
	out, err := exec.CommandContext(t.Context(), binary, argv...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return nodes
}

func (n *node) try(argv ...string) (resp.Value, error) {
	c, err := client.Dial(n.t.Context(), n.addr, n.options)
	if err != nil {
		return resp.Value{}, err
	}
	defer func() { _ = c.Close() }()
	v, err := c.Do(argv...)
	if err == nil {
		err = v.Err()
	}
	return v, err
}

func (n *node) do(argv ...string) resp.Value {
	n.t.Helper()
	v, err := n.try(argv...)
	require.NoError(n.t, err)
	return v
}

// write runs a command on the node that accepts it, and returns that node.
func write(t *testing.T, nodes []*node, argv ...string) (owner *node) {
	await(t, argv[0], func() bool {
		for _, owner = range nodes {
			if _, err := owner.try(argv...); err == nil {
				return true
			}
		}
		return false
	})
	return owner
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timed out: %s", what)
	}
}

// request has the arguments of all routes.
type request struct {
	User, Password, Match, Type, Cursor string
	DB                                  int
	Key                                 []byte
	Cursors                             map[string]string
	Biggest, Start, Memory              bool
}

type result[T any] struct {
	ID, Addr, Error string
	Data            T
}

type session struct {
	*node
	token          string
	expectTimeouts bool
}

func (s session) send(route string, in request) (body []byte, status int) {
	s.t.Helper()
	body, err := json.Marshal(in)
	require.NoError(s.t, err)
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.url+"/api/"+route, bytes.NewReader(body))
	require.NoError(s.t, err)
	r.Header.Set("Sextant-Session", s.token)
	reply, err := (&http.Transport{TLSClientConfig: s.options.TLS, DisableKeepAlives: true}).RoundTrip(r)
	require.NoError(s.t, err)
	defer func() { _ = reply.Body.Close() }()
	body, err = io.ReadAll(reply.Body)
	require.NoError(s.t, err)
	return body, reply.StatusCode
}

// post repeats a request that a busy machine made time out.
func post[T any](s session, route string, in request) (out T, status int) {
	s.t.Helper()
	var body []byte
	await(s.t, route, func() bool {
		body, status = s.send(route, in)
		return s.expectTimeouts || !bytes.Contains(body, []byte("timed out"))
	})
	if status == http.StatusOK {
		require.NoError(s.t, json.Unmarshal(body, &out))
	} else {
		s.t.Logf("%s: %s", route, body)
	}
	return out, status
}

func fetch[T any](s session, route string, in request) T {
	s.t.Helper()
	out, status := post[T](s, route, in)
	require.Equal(s.t, http.StatusOK, status, route)
	return out
}

func (s session) status(route string, in request) int {
	_, status := post[json.RawMessage](s, route, in)
	return status
}

func (n *node) login(user, password string) session {
	return session{node: n, token: fetch[struct{ Token string }](session{node: n}, "login", request{User: user, Password: password}).Token}
}
