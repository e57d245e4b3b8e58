package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// Expiry says when a certificate in use expires.
type Expiry struct {
	Role     string // "server", "client" or "ca"
	Serial   string // in hexadecimal
	NotAfter time.Time
}

// Expiries describes the certificates in effect. It returns nil if TLS is disabled.
func (p *Provider) Expiries() []Expiry {
	if s := p.forHandshake(); s != nil {
		return s.expiries
	}
	return nil
}

// expiries lists the node's certificates, and the first to expire among the authorities that they depend on. Other authorities
// are left out, because a CA bundle often keeps expired ones.
func (m material) expiries() (all []Expiry) {
	add := func(role string, c *x509.Certificate) {
		all = append(all, Expiry{role, fmt.Sprintf("%X", c.SerialNumber), c.NotAfter})
	}
	var authorities []*x509.Certificate
	if chain := m.chain(m.own); len(chain) > 0 {
		add("server", chain[0])
		authorities = chain[1:]
	}
	if chain := m.chain(m.outward); len(chain) > 0 && !bytes.Equal(m.outward.Certificate[0], m.own.Certificate[0]) {
		add("client", chain[0])
		authorities = append(authorities, chain[1:]...)
	}
	if len(authorities) > 0 {
		add("ca", slices.MinFunc(authorities, byExpiry))
	}
	return all
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// chain returns c's leaf followed by its issuers. Among renewals of an issuer, it takes the one that expires last.
func (m material) chain(c tls.Certificate) []*x509.Certificate {
	sent, err := x509.ParseCertificates(slices.Concat(c.Certificate...))
	if err != nil || len(sent) == 0 {
		return nil
	}
	chain, known := sent[:1:1], slices.Concat(sent[1:], m.cas.Certs)
	for last := chain[0]; !bytes.Equal(last.RawSubject, last.RawIssuer); last = chain[len(chain)-1] {
		issuers := slices.DeleteFunc(slices.Clone(known), func(ca *x509.Certificate) bool {
			return !bytes.Equal(ca.RawSubject, last.RawIssuer) || slices.ContainsFunc(chain, ca.Equal) || last.CheckSignatureFrom(ca) != nil
		})
		if len(issuers) == 0 {
			break
		}
		chain = append(chain, slices.MaxFunc(issuers, byExpiry))
	}
	return chain
}
