package tlsconf

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

func TestRenewalThatPeersWouldRejectIsNotLoaded(t *testing.T) {
	log := logging.New(io.Discard, "", "nothing", false)
	synctest.Test(t, func(t *testing.T) {
		v := &config.Values{Dir: t.TempDir(), ClusterEnabled: true, TLSCluster: true, TLSAutoReloadInterval: 60,
			TLSCertFile: "cert", TLSKeyFile: "key", TLSCACertFile: "ca"}
		public, key, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		der, err := x509.MarshalPKCS8PrivateKey(key)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(v.Path("key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
		issue := func(name, issuer string, validFor time.Duration, usages ...x509.ExtKeyUsage) []byte {
			c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(validFor), ExtKeyUsage: usages,
				IsCA: name == "ca", BasicConstraintsValid: true}
			der, err := x509.CreateCertificate(rand.Reader, c, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, public, key)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(v.Path(name), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
			return der
		}
		issue("ca", "ca", time.Hour)
		first, p := issue("cert", "ca", time.Hour), New(log)
		require.NoError(t, p.Load(v))
		defer p.Close()
		afterReload := func() []byte {
			time.Sleep(61 * time.Second)
			return p.Dial().Certificates[0].Certificate[0]
		}
		for reason, renew := range map[string]func(){
			"as a client":       func() { issue("cert", "ca", time.Hour, x509.ExtKeyUsageServerAuth) },
			"as a server":       func() { issue("cert", "ca", time.Hour, x509.ExtKeyUsageClientAuth) },
			"unknown authority": func() { issue("cert", "other", time.Hour) },
			"expired":           func() { issue("cert", "ca", -time.Hour) },
		} {
			renew()
			require.ErrorContains(t, p.Load(v), reason)
			require.Equal(t, first, afterReload())
			require.Contains(t, p.ReloadProblem(), reason)
		}
		require.Equal(t, issue("cert", "ca", time.Hour), afterReload())
		require.Empty(t, p.ReloadProblem())
	})
}
