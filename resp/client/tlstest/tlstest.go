// Package tlstest makes certificates for tests of TLS. Tests in resp, bus, cluster and integration use it; nothing else may.
package tlstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Authority signs certificates. Immutable.
type Authority struct {
	t    testing.TB
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// New makes an authority that nobody else trusts.
func New(t testing.TB) *Authority {
	a := &Authority{t: t}
	a.key, a.cert = a.make("authority", nil, nil)
	return a
}

// make makes a certificate for name, signed by another one or by itself.
func (a *Authority) make(name string, by *x509.Certificate, byKey *ecdsa.PrivateKey) (*ecdsa.PrivateKey, *x509.Certificate) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(a.t, err)
	c := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature}
	c.URIs = []*url.URL{{Scheme: "spiffe", Host: "test", Path: "/" + name}}
	if by == nil {
		by, byKey, c.IsCA, c.KeyUsage = c, key, true, c.KeyUsage|x509.KeyUsageCertSign
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by, &key.PublicKey, byKey)
	require.NoError(a.t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(a.t, err)
	return key, cert
}

// Config is for both ends of connections: it shows a certificate for name, and asks for one that the authority signed.
func (a *Authority) Config(name string) *tls.Config {
	key, cert := a.make(name, a.cert, a.key)
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, ServerName: name}
}

// Files are PEM files of a certificate, its key, and the authority's certificate.
type Files struct{ Cert, Key, CA string }

// Files writes a certificate for name into a folder.
func (a *Authority) Files(folder, name string) Files {
	key, cert := a.make(name, a.cert, a.key)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(a.t, err)
	f := Files{Cert: filepath.Join(folder, name+".crt"), Key: filepath.Join(folder, name+".key"), CA: filepath.Join(folder, "ca.crt")}
	for path, b := range map[string]*pem.Block{f.Cert: {Type: "CERTIFICATE", Bytes: cert.Raw}, f.Key: {Type: "PRIVATE KEY", Bytes: der},
		f.CA: {Type: "CERTIFICATE", Bytes: a.cert.Raw}} {
		require.NoError(a.t, os.WriteFile(path, pem.EncodeToMemory(b), 0o600))
	}
	return f
}
