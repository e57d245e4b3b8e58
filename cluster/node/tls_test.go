package node

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/youmark/pkcs8"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// TestTLSChangesWhileServing: a port, certificates and whom to trust come and go by CONFIG SET, and connections stay.
func TestTLSChangesWhileServing(t *testing.T) {
	t.Parallel()
	first, second, dir := tlstest.New(t), tlstest.New(t), t.TempDir()
	f := first.Files(dir, "first")
	p := launch(t, t.TempDir())
	c, port := p.dial(), strconv.Itoa(proc.FreePort(t))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-cert-file", f.Cert, "tls-key-file", f.Key, "tls-ca-cert-file", f.CA, "tls-port", port))
	shown := func(config *tls.Config) (string, *tls.Conn, error) {
		nc, err := tls.Dial("tcp", "127.0.0.1:"+port, config)
		if err != nil {
			return "", nil, err
		}
		t.Cleanup(func() { nc.Close() })
		if _, err = nc.Write([]byte("PING\r\n")); err == nil {
			_, err = nc.Read(make([]byte, 7)) // with TLS 1.3 a client learns only now that it is not trusted
		}
		return nc.ConnectionState().PeerCertificates[0].Subject.CommonName, nc, err
	}
	name, old, err := shown(first.Config("first"))
	require.NoError(t, err)
	require.Equal(t, "first", name)
	stranger := first.Config("first")
	stranger.Certificates = nil
	_, _, err = shown(stranger)
	require.Error(t, err, "tls-auth-clients is yes")
	require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-auth-clients", "optional"))
	_, _, err = shown(stranger)
	require.NoError(t, err)

	was := c.do("CONFIG", "GET", "tls-*")
	require.Contains(t, c.do("CONFIG", "SET", "tls-cert-file", filepath.Join(dir, "none")), "Unable to update TLS configuration")
	require.Equal(t, was, c.do("CONFIG", "GET", "tls-*"))

	f = second.Files(t.TempDir(), "second")
	key, err := os.ReadFile(f.Key)
	require.NoError(t, err)
	block, _ := pem.Decode(key)
	clear, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	require.NoError(t, err)
	closed, err := pkcs8.MarshalPrivateKey(clear, []byte("secret"), nil)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(f.Key, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: closed}), 0o600))
	change := []string{"CONFIG", "SET", "tls-cert-file", f.Cert, "tls-key-file", f.Key, "tls-ca-cert-file", f.CA}
	require.Contains(t, c.do(change...), "Unable to update TLS configuration")
	require.Equal(t, "OK", c.do(append(change, "tls-key-file-pass", "secret")...))
	name, _, err = shown(second.Config("second"))
	require.NoError(t, err)
	require.Equal(t, "second", name)
	_, err = old.Write([]byte("PING\r\n"))
	require.NoError(t, err)
	_, err = old.Read(make([]byte, 7))
	require.NoError(t, err, "who was there stays")
	require.Equal(t, "OK", c.do("CONFIG", "SET", "tls-port", "0"))
	_, _, err = shown(second.Config("second"))
	require.Error(t, err)
}
