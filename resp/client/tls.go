package client

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// Trust makes config accept every server whose certificate one of roots has signed, whatever name is in it; nil are the system's
// roots. As with Redis, a node is known by who signed for it, not by its address, which may change.
func Trust(config *tls.Config, roots *x509.CertPool) {
	config.InsecureSkipVerify = true // VerifyConnection does
	config.VerifyConnection = func(c tls.ConnectionState) error {
		o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, between := range c.PeerCertificates[1:] {
			o.Intermediates.AddCert(between)
		}
		_, err := c.PeerCertificates[0].Verify(o)
		return err
	}
}

// Authorities returns the pool of ReadCAs, which must not be empty; nil when neither a file nor a folder is named.
func Authorities(file, folder string) (*x509.CertPool, error) {
	if file == "" && folder == "" {
		return nil, nil
	}
	cas, err := ReadCAs(file, folder)
	if err != nil {
		return nil, fmt.Errorf("authorities: %w", err)
	}
	if len(cas.Certs) == 0 {
		return nil, fmt.Errorf("authorities: %s has no certificate", folder)
	}
	return cas.Pool(), nil
}
