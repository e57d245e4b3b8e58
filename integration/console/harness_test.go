//go:build integration

// Package console_test tests the web console against real server processes.
package console_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestMain(m *testing.M) { proc.Main(m) }

// node is a server with its console at url.
type node struct {
	*proc.Node
	url          string
	endpointPort int // 0 outside a cluster, or with TLS
}

// startNode starts a standalone server that accepts options.
func startNode(t *testing.T, options client.Options, directives ...string) *node {
	n := proc.NewNode(t, directives...)
	n.Client = options
	return withConsole(n)
}

// withConsole starts n with an HTTP port and the password of n.Client. With TLS, it has no plain port and serves HTTPS.
func withConsole(n *proc.Node) *node {
	scheme, httpPort := "http", strconv.Itoa(proc.FreePort(n.T))
	n.Directives = append(n.Directives, "--http-port", httpPort, "--save", "", "--repl-diskless-sync-delay", "0",
		"--requirepass", n.Client.Password, "--masterauth", n.Client.Password)
	if n.Client.TLS != nil {
		scheme = "https"
		n.Directives = append(n.Directives, "--port", "0", "--tls-port", strconv.Itoa(n.Port), "--http-tls", "yes")
	}
	return &node{Node: n.Start(), url: scheme + "://127.0.0.1:" + httpPort}
}

// startCluster forms three shards. flags go to the create command.
func startCluster(t *testing.T, replicas int, options client.Options, flags []string, directives ...string) (nodes []*node) {
	c := proc.NewCluster(t, directives...)
	c.Client = options
	for range 3 * (1 + replicas) {
		n, port := c.NewNode(), 0
		if options.TLS == nil {
			port = proc.FreePort(t)
			n.Directives = append(n.Directives, "--cluster-endpoint-port", strconv.Itoa(port))
		}
		started := withConsole(n)
		started.endpointPort = port
		nodes = append(nodes, started)
	}
	c.Create(replicas, flags...)
	return nodes
}

// write runs a command on the node that accepts it, and returns that node.
func write(t *testing.T, nodes []*node, argv ...string) (owner *node) {
	proc.Await(t, argv[0], func() bool {
		for _, owner = range nodes {
			if owner.Reply(argv).Err() == nil {
				return true
			}
		}
		return false
	})
	return owner
}

// request has the arguments of all routes.
type request struct {
	User, Password, Match, Type, Cursor string
	DB                                  int
	Key                                 []byte
	Cursors                             map[string]string
	Biggest, Start, Memory, Confirmed   bool
	Action, Version, Line, Node, Entry  string
	ID, Value, Group, Consumer          []byte
	TTL                                 int64
	Index                               []byte
	Query                               string
}

type result[T any] struct {
	ID, Addr, Error string
	Data            T
}

type session struct {
	*node
	token          string
	expectTimeouts bool
	proxied        bool // the browser is not local
}

func (s session) send(route string, in request) (body []byte, status int) {
	s.T.Helper()
	body, err := json.Marshal(in)
	require.NoError(s.T, err)
	r, err := http.NewRequestWithContext(s.T.Context(), http.MethodPost, s.url+"/api/"+route, bytes.NewReader(body))
	require.NoError(s.T, err)
	r.Header.Set("Sextant-Session", s.token)
	if s.proxied {
		r.Header.Set("X-Forwarded-For", "192.0.2.1")
	}
	reply, err := (&http.Transport{TLSClientConfig: s.Client.TLS, DisableKeepAlives: true}).RoundTrip(r)
	require.NoError(s.T, err)
	defer func() { _ = reply.Body.Close() }()
	body, err = io.ReadAll(reply.Body)
	require.NoError(s.T, err)
	return body, reply.StatusCode
}

// post repeats a request that a busy machine made time out.
func post[T any](s session, route string, in request) (out T, status int) {
	s.T.Helper()
	var body []byte
	proc.Await(s.T, route, func() bool {
		body, status = s.send(route, in)
		return s.expectTimeouts || !bytes.Contains(body, []byte("timed out"))
	})
	if status == http.StatusOK {
		require.NoError(s.T, json.Unmarshal(body, &out))
	} else {
		s.T.Logf("%s: %s", route, body)
	}
	return out, status
}

func fetch[T any](s session, route string, in request) T {
	s.T.Helper()
	out, status := post[T](s, route, in)
	require.Equal(s.T, http.StatusOK, status, route)
	return out
}

func (s session) status(route string, in request) int {
	_, status := post[json.RawMessage](s, route, in)
	return status
}

func (n *node) login(user, password string) session {
	return session{node: n, token: fetch[struct{ Token string }](session{node: n}, "login", request{User: user, Password: password}).Token}
}
