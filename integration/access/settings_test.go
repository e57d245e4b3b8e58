//go:build integration

package access

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

const (
	password    = "the password"
	secret      = "the secret of production"
	otherSecret = "the secret of staging"
)

// settings is one combination of a node's access settings.
type settings struct {
	login                  string // "open", "requirepass" or "users"
	busAuth                string
	secret, tls, protected bool
}

func allSettings() (all []settings) {
	for _, login := range []string{"open", "requirepass", "users"} {
		for _, busAuth := range []string{"hmac", "tls", "none"} {
			for bits := range 8 {
				all = append(all, settings{login, busAuth, bits&1 != 0, bits&2 != 0, bits&4 != 0})
			}
		}
	}
	return all
}

func (s settings) busUsesTLS() bool    { return s.tls || s.busAuth == "tls" }
func (s settings) busUsesSecret() bool { return s.secret && s.busAuth == "hmac" }

// caller is what a client or a peer presents.
type caller struct {
	name             string
	password, secret string
	certificate      bool
	keyless          bool // on the bus, it cannot run the key exchange, like a release before 0.5.0
}

var callers = []caller{
	{"all credentials", password, secret, true, false},
	{"no certificate", password, secret, false, false},
	{"no password", "", secret, true, false},
	{"a wrong password", "wrong", secret, true, false},
	{"no secret", password, "", true, false},
	{"a wrong secret", password, otherSecret, true, false},
	{"only a certificate", "", "", true, false},
	{"only a certificate and no node key", "", "", true, true},
}

// admitsClient is the rule of docs/reference/security.md for the client port and the endpoint.
func (s settings) admitsClient(c caller, remote bool) bool {
	switch {
	case s.tls && !c.certificate:
		return false
	case s.login != "open":
		return c.password == password
	}
	return !remote || !s.protected
}

func (s settings) admitsBrowser(c caller, remote bool) bool {
	return s.admitsClient(c, remote) && (!remote || s.login != "open")
}

// admitsPeer is the rule for the bus. A remote caller has a public address.
func (s settings) admitsPeer(c caller, remote bool) bool {
	knowsPassword := s.login != "open" && c.password == password
	switch {
	case c.keyless, s.busUsesTLS() && !c.certificate:
		return false
	case s.busUsesSecret():
		return c.secret == secret
	case s.busAuth == "hmac" && s.login != "open":
		return knowsPassword
	}
	return s.busUsesTLS() || !remote || knowsPassword
}

// target is a running node with all its ports open.
type target struct {
	settings
	*proc.Node
	endpointPort, httpPort, busPort int
	authority                       *tlstest.Authority
}

func yesNo(on bool) string {
	if on {
		return "yes"
	}
	return "no"
}

func tlsFiles(t *testing.T, a *tlstest.Authority) []string {
	f := a.Files(t.TempDir(), "node")
	return []string{"--tls-cert-file", f.Cert, "--tls-key-file", f.Key, "--tls-ca-cert-file", f.CA}
}

func startTarget(t *testing.T, s settings, host string) *target {
	ports := proc.FreePorts(t, 3)
	n := &target{s, proc.NewNode(t), ports[0], ports[1], ports[2], tlstest.New(t)}
	n.Directives = proc.Words(tlsFiles(t, n.authority), "--save", "", "--cluster-enabled", "yes", "--cluster-port", n.busPort,
		"--http-port", n.httpPort, "--http-bind", host, "--cluster-bus-auth", s.busAuth, "--protected-mode", yesNo(s.protected),
		"--repl-diskless-sync-delay", 0, "--shutdown-timeout", 0, "--bind", "127.0.0.1", "-"+proc.IsolatedAddress)
	add := func(words ...any) { n.Directives = append(n.Directives, proc.Words(words...)...) }
	switch s.login {
	case "requirepass":
		add("--requirepass", password)
	case "users":
		add("--user", "default", "off", "--user", "ops", "on", ">"+password, "~*", "&*", "+@all")
	}
	if s.secret {
		add("--cluster-bus-secret", secret)
	}
	if s.tls {
		add("--port", 0, "--tls-port", n.Port, "--cluster-endpoint-tls-port", n.endpointPort, "--tls-cluster", "yes", "--http-tls", "yes")
	} else {
		add("--cluster-endpoint-port", n.endpointPort)
	}
	n.Client = n.options(callers[0])
	n.Start()
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	n.AwaitReply("OK", "SET", "k", "private")
	n.Host = host
	return n
}

func (n *target) addr(port int) string { return net.JoinHostPort(n.Host, strconv.Itoa(port)) }

func (n *target) tlsConfig(c caller) *tls.Config {
	config := n.authority.Config("node")
	if !c.certificate {
		config.Certificates = nil
	}
	return config
}

func (n *target) options(c caller) (o client.Options) {
	if n.login != "open" {
		o.Password = c.password
	}
	if n.login == "users" && c.password != "" {
		o.Username = "ops"
	}
	if n.tls {
		o.TLS = n.tlsConfig(c)
	}
	return o
}

// answers returns a way in that sends one command, and expects a reply that begins with want.
func answers(port func(*target) int, line, want string) func(*target, caller) (bool, string) {
	return func(n *target, c caller) (bool, string) {
		var reply string
		n.Await("a reply that is not temporary", func() bool {
			reply = proc.Text(proc.Send(n.addr(port(n)), n.options(c), strings.Fields(line))[0])
			return !strings.HasPrefix(reply, "-LOADING") && !strings.HasPrefix(reply, "-CLUSTERDOWN")
		})
		return strings.HasPrefix(reply, want), reply
	}
}

func (n *target) consoleLogin(c caller) (bool, string) {
	o, scheme := n.options(c), "http://"
	if n.tls {
		scheme = "https://"
	}
	body, err := json.Marshal(map[string]string{"user": o.Username, "password": o.Password})
	require.NoError(n.T, err)
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: o.TLS, DisableKeepAlives: true}, Timeout: proc.Patience}
	reply, err := browser.Post(scheme+n.addr(n.httpPort)+"/api/login", "application/json", strings.NewReader(string(body)))
	if err != nil {
		return false, err.Error()
	}
	require.NoError(n.T, reply.Body.Close())
	return reply.StatusCode == http.StatusOK, reply.Status
}

// prober is the owner of a link.Net that only probes, which creates no link.
type prober struct{ link.Owner }

// busHandshake connects as a peer that requires nothing itself, and that presents what the node's bus can take.
func (n *target) busHandshake(c caller) (bool, string) {
	keys, err := link.NewKeyring()
	require.NoError(n.T, err)
	o := link.Options{Self: link.Identity{ID: bus.NodeID{1}}, Owner: prober{}, HandshakeTimeout: proc.Patience}
	if !c.keyless {
		policy := link.Policy{Passwords: []link.Password{link.NewPassword(c.password)}}
		o.Access = &link.Access{Keys: keys, Policy: func() link.Policy { return policy }, Members: func() []link.Target { return nil }}
	}
	if n.busUsesSecret() {
		o.Secret = []byte(c.secret)
	}
	if n.busUsesTLS() {
		o.Auth, o.TLS = link.AuthTLS, n.tlsConfig(c)
	} else if len(o.Secret) > 0 {
		o.Auth, o.Access = link.AuthHMAC, nil
	}
	peer, err := link.New(o)
	require.NoError(n.T, err)
	defer peer.Close()
	err = peer.Probe(context.Background(), n.addr(n.busPort))
	return err == nil, fmt.Sprint(err)
}

func clientPort(n *target) int { return n.Port }

var ways = []struct {
	name   string
	enter  func(*target, caller) (admitted bool, reply string)
	admits func(s settings, c caller, remote bool) bool
}{
	{"client port", answers(clientPort, "GET k", "private"), settings.admitsClient},
	{"endpoint", answers(func(n *target) int { return n.endpointPort }, "GET k", "private"), settings.admitsClient},
	{"archive feed", answers(clientPort, "CLUSTER ARCHIVE STATUS", "{"), settings.admitsClient},
	{"console", (*target).consoleLogin, settings.admitsBrowser},
	{"bus", (*target).busHandshake, settings.admitsPeer},
	{"replication", answers(clientPort, "PSYNC ? -1", "FULLRESYNC"), settings.admitsClient},
}

// checkAllSettings tries every caller on every way into a node at host, for every combination of settings.
func checkAllSettings(t *testing.T, host string) {
	for _, s := range allSettings() {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			t.Parallel()
			n := startTarget(t, s, host)
			for _, way := range ways {
				for _, c := range callers {
					admitted, reply := way.enter(n, c)
					assert.Equal(t, way.admits(s, c, host != "127.0.0.1"), admitted, "%s with %s: %s", way.name, c.name, reply)
				}
			}
		})
	}
}

func TestNoSettingWaivesACredential(t *testing.T) {
	t.Parallel()
	checkAllSettings(t, "127.0.0.1")
}
