package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// serveTLS starts a node whose certificate is for the name "node".
func serveTLS(t *testing.T, ca *tlstest.Authority, directives ...string) (*testNode, tlstest.Files) {
	f := ca.Files(t.TempDir(), "node")
	return serve(t, append([]string{"tls-port", strconv.Itoa(proc.FreePort(t)),
		"tls-cert-file", f.Cert, "tls-key-file", f.Key, "tls-ca-cert-file", f.CA}, directives...)...), f
}

// whoami connects over TLS and returns the reply to ACL WHOAMI, or "refused".
func (s *testNode) whoami(config *tls.Config) string {
	config.ServerName = "node"
	nc, err := tls.Dial("tcp", fmt.Sprint("127.0.0.1:", s.cfg.Now().TLSPort), config)
	if err != nil {
		return "refused"
	}
	defer func() { _ = nc.Close() }()
	return newClient(s.t, nc).do("ACL", "WHOAMI")
}

func TestTLSCertificateNamesTheUser(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	s, _ := serveTLS(t, ca, "requirepass", "pw", "user", "app on +@all", "user", "old off +@all", "user", "spiffe://test/app on +@all")
	c := s.dial()
	c.do("AUTH", "pw")
	for _, tc := range [][3]string{
		{"off", "app", "-NOAUTH"}, {"cn", "app", "app"}, {"CN", "old", "-NOAUTH"}, {"CN", "unknown", "-NOAUTH"}, {"URI", "app", "spiffe://test/app"},
	} {
		require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-auth-clients-user", tc[0]))
		require.Regexp(t, "^"+tc[2], s.whoami(ca.Config(tc[1])), tc)
	}
	require.Equal(t, "2", c.info("acl_access_denied_tls_cert"))
	require.Regexp(t, "reason tls-cert .* username unknown", c.do("ACL", "LOG", "1"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-auth-clients", "no"))
	require.Contains(t, s.whoami(ca.Config("app")), "NOAUTH")
	s.awaitLog("tls-auth-clients-user has no effect")
}

func TestTLSAutoReload(t *testing.T) {
	t.Parallel()
	old, next := tlstest.New(t), tlstest.New(t)
	s, f := serveTLS(t, old, "tls-auto-reload-interval", "1", "tls-auth-clients", "no")
	require.NoError(t, os.Truncate(f.Key, 10))
	s.awaitLog("TLS reload failed")
	require.Equal(t, "default", s.whoami(old.Config("c")))
	next.Files(filepath.Dir(f.Key), "node")
	eventually(t, func() bool { return s.whoami(next.Config("c")) == "default" }, "the new certificate")
}

func TestTLSRestrictionsHoldOrWarn(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	s, _ := serveTLS(t, ca, "tls-ciphers", "HIGH:DHE:!AES128", "tls-ciphersuites", "TLS_AES_256_GCM_SHA384")
	offer := func(suite uint16) string {
		config := ca.Config("c")
		config.MaxVersion, config.CipherSuites = tls.VersionTLS12, []uint16{suite}
		return s.whoami(config)
	}
	require.Equal(t, "refused", offer(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256))
	require.Equal(t, "default", offer(tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384))
	c := s.dial()
	require.Contains(t, c.do("CONFIG", "SET", "tls-ciphers", "DHE"), "Unable to update")
	require.Contains(t, c.do("CONFIG", "SET", "tls-protocols", "SSLv3"), "Unable to update")
	require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-protocols", "TLSv1.1 TLSv1.3", "tls-prefer-server-ciphers", "yes"))
	require.Equal(t, "refused", offer(tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384))
	for _, warning := range []string{"unsupported terms: DHE", "tls-ciphersuites is set but", "tls-prefer-server-ciphers is set but"} {
		s.awaitLog(warning)
	}
}

func TestTLSRestrictionsApplyToOutgoingBusLinks(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	s, _ := serveTLS(t, ca, "cluster-enabled", "yes", "cluster-bus-auth", "tls", "tls-protocols", "TLSv1.2", "tls-ciphers", "AESGCM+AES256")
	peer, err := tls.Listen("tcp", "127.0.0.1:0", ca.Config("peer"))
	require.NoError(t, err)
	defer func() { _ = peer.Close() }()
	port := strconv.Itoa(peer.Addr().(*net.TCPAddr).Port)
	require.Equal(t, "OK", s.dial().do("CLUSTER", "MEET", "127.0.0.1", port, port))
	nc, err := peer.Accept()
	require.NoError(t, err)
	defer func() { _ = nc.Close() }()
	require.NoError(t, nc.(*tls.Conn).Handshake())
	require.Equal(t, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, nc.(*tls.Conn).ConnectionState().CipherSuite)
}
