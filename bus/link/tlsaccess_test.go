package link

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client/tlstest"
)

const tlsSecret = "the secret of this cluster"

// startWithTLS starts a node that requires a certificate and a secret.
func startWithTLS(t *testing.T, a *tlstest.Authority, id byte, secret string) *guardedNode {
	keys, err := NewKeyring()
	require.NoError(t, err)
	g := &guardedNode{keys: keys}
	g.setMembers()
	g.testNode = start(t, id, func(o *Options) {
		o.Auth, o.TLS, o.Secret = AuthTLS, a.Config("node"), []byte(secret)
		o.Access = &Access{
			Policy: func() Policy { return Policy{Required: true} }, Members: func() []Target { return *g.members.Load() },
			Keys: keys, Save: func([]byte) error { return nil },
		}
	})
	return g
}

// startKeylessWithTLS starts a node that shakes hands as release 0.4.0 does.
func startKeylessWithTLS(t *testing.T, a *tlstest.Authority, id byte) *testNode {
	return start(t, id, func(o *Options) { o.Auth, o.TLS = AuthTLS, a.Config("node") })
}

func TestOverTLSNothingReplacesTheSecretOfANodeWithAKey(t *testing.T) {
	authority := tlstest.New(t)
	b := startWithTLS(t, authority, 2, "another secret")
	for name, record := range map[string]func(*Keyring){
		"unknown": func(*Keyring) {},
		"pinned":  func(k *Keyring) { k.record(b.id, b.keys.public()) },
	} {
		a := startWithTLS(t, authority, 1, tlsSecret)
		a.setMembers(b.target())
		record(a.keys)
		for _, dialed := range []bool{false, true} {
			require.False(t, a.admit(b.id, secretRequired, evidence{key: b.keys.public(), dialed: dialed, expected: dialed}), name)
		}
		require.ErrorContains(t, a.probe(t.Context(), b.addr, b.id), "wrong secret", name)
	}
}

func TestOverTLSKeylessMemberIsRefused(t *testing.T) {
	authority := tlstest.New(t)
	a, old := startWithTLS(t, authority, 1, tlsSecret), startKeylessWithTLS(t, authority, 2)
	a.setMembers(old.target())
	require.ErrorContains(t, old.Probe(t.Context(), a.addr), WrongAuth.String())
	require.ErrorContains(t, a.probe(t.Context(), old.addr, old.id), "before 0.5.0")
}

func TestProofsHoldOnlyForTheirTLSSession(t *testing.T) {
	authority := tlstest.New(t)
	a, b := startWithTLS(t, authority, 1, tlsSecret), startWithTLS(t, authority, 2, tlsSecret)
	require.NoError(t, a.Probe(t.Context(), b.addr))

	relay, err := tls.Listen("tcp", "127.0.0.1:0", authority.Config("node"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = relay.Close() })
	far, err := (&tls.Dialer{Config: authority.Config("node")}).DialContext(context.Background(), "tcp", b.addr)
	require.NoError(t, err)
	go func() {
		if near, err := relay.Accept(); err == nil {
			pipe := func(to, from net.Conn) { _, _ = io.Copy(to, from); _ = to.Close() }
			go pipe(far, near)
			pipe(near, far)
		}
	}()
	require.Error(t, a.Probe(t.Context(), relay.Addr().String()))
	soon(t, "the refusal", func() bool { return b.Stats.Rejects[BadProof].Load() == 1 })
}
