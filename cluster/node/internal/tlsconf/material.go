package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp/client"
)

// material is what the certificate, key and CA files held when they were read. It is immutable.
type material struct {
	own, outward tls.Certificate
	cas          client.CAs
	caDirChanged time.Time // the modification time of tls-ca-cert-dir before it was read
}

func readMaterial(v *Settings) (m material, err error) {
	if v.certFile == "" || v.keyFile == "" {
		return m, errors.New("TLS needs tls-cert-file and tls-key-file")
	}
	if m.own, err = loadKeyPair(v.certFile, v.keyFile, v.keyPass); err != nil {
		return m, err
	}
	m.outward = m.own
	if v.clientCertFile != "" || v.clientKeyFile != "" {
		if m.outward, err = loadKeyPair(v.clientCertFile, v.clientKeyFile, v.clientKeyPass); err != nil {
			return m, err
		}
	}
	return m.withCurrentCAs(v)
}

// withCurrentCAs reads the authorities again.
func (m material) withCurrentCAs(v *Settings) (_ material, err error) {
	m.caDirChanged = caDirChanged(v)
	if m.cas, err = client.ReadCAs(v.caFile, v.caDir); err != nil {
		return m, fmt.Errorf("authorities: %w", err)
	}
	return m, nil
}

// caDirChanged is zero if there is no CA directory.
func caDirChanged(v *Settings) time.Time {
	if v.caDir != "" {
		if info, err := os.Stat(v.caDir); err == nil {
			return info.ModTime()
		}
	}
	return time.Time{}
}

// trusted returns nil if v names no authorities.
func (m material) trusted(v *Settings) *x509.CertPool {
	if v.caFile == "" && v.caDir == "" {
		return nil
	}
	return m.cas.Pool()
}

func (m material) warnings(v *Settings) (warnings []string) {
	switch {
	case v.caDir != "" && len(m.cas.Certs) == 0:
		warnings = append(warnings, "tls-ca-cert-dir has no certificate, so no peer is trusted")
	case m.cas.Unhashed:
		warnings = append(warnings, "tls-ca-cert-dir has no hash links, so all its .pem, .crt and .cer files are trusted. Run openssl rehash on it.")
	}
	if len(m.cas.Ignored) > 0 {
		warnings = append(warnings, "tls-ca-cert-dir: not trusting files that have no hash link: "+strings.Join(m.cas.Ignored, ", "))
	}
	return warnings
}

// completeChain adds the intermediate authorities to a certificate that came without any, as OpenSSL does. Among issuers of the
// same name and key it prefers one that is valid now.
func completeChain(c tls.Certificate, cas []*x509.Certificate, now time.Time) tls.Certificate {
	last, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil || len(c.Certificate) > 1 {
		return c
	}
	c.Certificate = slices.Clone(c.Certificate)
	for {
		var issuer *x509.Certificate
		for _, ca := range cas {
			used := slices.ContainsFunc(c.Certificate, func(der []byte) bool { return bytes.Equal(der, ca.Raw) })
			if !used && bytes.Equal(ca.RawSubject, last.RawIssuer) && last.CheckSignatureFrom(ca) == nil &&
				(issuer == nil || now.After(issuer.NotAfter) || now.Before(issuer.NotBefore)) {
				issuer = ca
			}
		}
		if issuer == nil || bytes.Equal(issuer.RawSubject, issuer.RawIssuer) { // the peer must have the root already
			return c
		}
		c.Certificate, last = append(c.Certificate, issuer.Raw), issuer
	}
}
