package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// checkAsPeer returns why a node with the same settings would reject these certificates, or nil.
func checkAsPeer(v *Settings, own, outward tls.Certificate, roots *x509.CertPool) error {
	if !v.peersUseCA {
		return nil
	}
	if err := verify(own, roots, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("the certificate cannot authenticate this node to its peers as a server: %w", err)
	}
	if err := verify(outward, roots, x509.ExtKeyUsageClientAuth); err != nil && (v.bus || v.authClients != config.TLSAuthNo) {
		return fmt.Errorf("the certificate cannot authenticate this node to its peers as a client: %w", err)
	}
	return nil
}

func verify(c tls.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate...))
	if err != nil {
		return err
	}
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, issuer := range chain[1:] {
		o.Intermediates.AddCert(issuer)
	}
	_, err = chain[0].Verify(o)
	return err
}

// checkRenewal refuses to replace certificates that peers accept with ones that they reject. If the old ones failed the check as
// well, the peers may trust other authorities than this node does. Either set may be nil.
func checkRenewal(old, renewed *configs) error {
	if old == nil || renewed == nil || !old.settings.peersUseCA || old.peerError != nil {
		return nil
	}
	return renewed.peerError
}

// ReloadProblem says why the last periodic reload failed, or is empty.
func (p *Provider) ReloadProblem() string {
	if err := p.reloadError.Load(); err != nil && *err != nil {
		return (*err).Error()
	}
	return ""
}
