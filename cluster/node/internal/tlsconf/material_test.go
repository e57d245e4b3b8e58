package tlsconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
