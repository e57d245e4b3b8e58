package tlsconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestChainIsCompletedFromTheAuthorities(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	now := time.Now()
	issue := func(name, issuer string, validFor time.Duration) *x509.Certificate {
		c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-2 * time.Hour),
			NotAfter: now.Add(validFor), IsCA: true, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, c, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, &key.PublicKey, key)
		require.NoError(t, err)
		c, err = x509.ParseCertificate(der)
		require.NoError(t, err)
		return c
	}
	root, upper, lower := issue("root", "root", time.Hour), issue("upper", "root", time.Hour), issue("lower", "upper", time.Hour)
	leaf, expired, cross := issue("node", "lower", time.Hour), issue("lower", "upper", -time.Hour), issue("upper", "lower", time.Hour)
	chain := func(file [][]byte, cas ...*x509.Certificate) [][]byte {
		return completeChain(tls.Certificate{Certificate: file}, cas, now).Certificate
	}
	alone := [][]byte{leaf.Raw}
	require.Equal(t, [][]byte{leaf.Raw, lower.Raw, upper.Raw}, chain(alone, expired, root, upper, lower))
	require.Equal(t, alone, chain(alone, root, upper))
	require.Equal(t, [][]byte{leaf.Raw, lower.Raw, cross.Raw}, chain(alone, lower, cross), "a cycle ends")
	require.Len(t, chain([][]byte{leaf.Raw, lower.Raw}, root, upper, lower), 2, "a chain in the file is used as it is")
}

func TestChangeOfTheCADirectoryAppliesToTheNextHandshake(t *testing.T) {
	files, dir := tlstest.New(t).Files(t.TempDir(), "node"), t.TempDir()
	hash, err := exec.Command("openssl", "x509", "-noout", "-subject_hash", "-in", files.CA).Output()
	if err != nil {
		t.Skip("needs openssl")
	}
	link := filepath.Join(dir, strings.TrimSpace(string(hash))+".0")
	p := New(logging.New(io.Discard, "", "notice", false))
	require.NoError(t, p.Load(&config.Values{TLSPort: 1, TLSCertFile: files.Cert, TLSKeyFile: files.Key, TLSCACertDir: dir}))
	changes := 0
	trusts := func() bool {
		changes++ // the file system's clock may not have advanced
		require.NoError(t, os.Chtimes(dir, time.Time{}, time.Unix(int64(changes), 0)))
		c, err := p.Clients().GetConfigForClient(nil)
		require.NoError(t, err)
		_, err = c.Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: c.ClientCAs})
		return err == nil
	}
	require.False(t, trusts())
	require.NoError(t, os.Symlink(files.CA, filepath.Join(dir, "ca.crt")))
	require.NoError(t, os.Symlink("ca.crt", link))
	require.True(t, trusts())
	require.NoError(t, os.Remove(link))
	require.False(t, trusts())
}
