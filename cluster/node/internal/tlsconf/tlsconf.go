// Package tlsconf turns the tls-* directives into crypto/tls configurations that can be replaced at run time.
package tlsconf

import (
	"crypto/tls"
	"errors"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/client"
)

// Provider holds the TLS settings in effect. The zero value has TLS disabled. It is safe for concurrent use.
type Provider struct{ current atomic.Pointer[configs] }

// secrets is what TLS connections are made with: certificates, keys, and whom to trust. It is immutable, and made anew when a
// tls-… directive changes; connections that stand keep what they were made with.
type configs struct {
	clients *tls.Config // of the TLS port
	bus     *tls.Config // of accepted bus connections, which must always show a certificate
	dial    *tls.Config // of connections to other nodes
}

// enabled reports whether any connection is to use TLS.
func enabled(v *config.Values) bool {
	return v.TLSPort != 0 || v.TLSReplication || v.TLSCluster || BusEnabled(v)
}

// BusEnabled reports whether the cluster bus uses TLS.
func BusEnabled(v *config.Values) bool {
	return v.ClusterEnabled && (v.TLSCluster || v.ClusterBusAuth == config.BusAuthTLS)
}

// newConfigs reads the files that the configuration names; nil when nothing wants TLS.
func newConfigs(v *config.Values) (*configs, error) {
	if !enabled(v) {
		return nil, nil
	}
	if v.TLSCertFile == "" || v.TLSKeyFile == "" {
		return nil, errors.New("TLS needs tls-cert-file and tls-key-file")
	}
	own, err := loadKeyPair(v.TLSCertFile, v.TLSKeyFile, v.TLSKeyFilePass)
	if err != nil {
		return nil, err
	}
	outward := own
	if v.TLSClientCertFile != "" || v.TLSClientKeyFile != "" {
		if outward, err = loadKeyPair(v.TLSClientCertFile, v.TLSClientKeyFile, v.TLSClientKeyFilePass); err != nil {
			return nil, err
		}
	}
	trusted, err := client.Authorities(v.TLSCACertFile, v.TLSCACertDir)
	if err != nil {
		return nil, err
	}
	if trusted == nil && (v.TLSReplication || BusEnabled(v) || v.TLSAuthClients != config.TLSAuthNo) {
		return nil, errors.New("tls-ca-cert-file or tls-ca-cert-dir must say whom to trust, or else tls-auth-clients be no, and tls-replication and tls-cluster too")
	}
	base := &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: trusted, SessionTicketsDisabled: !v.TLSSessionCaching,
		DynamicRecordSizingDisabled: true} // replies leave in one piece
	if base.MinVersion, base.MaxVersion, err = tlsVersions(v.TLSProtocols); err != nil {
		return nil, err
	}
	if base.CipherSuites, err = cipherSuites(v.TLSCiphers); err != nil {
		return nil, err
	}
	s := &configs{clients: base.Clone(), bus: base.Clone(), dial: base.Clone()}
	s.clients.ClientAuth = [...]tls.ClientAuthType{
		config.TLSAuthNo: tls.NoClientCert, config.TLSAuthYes: tls.RequireAndVerifyClientCert, config.TLSAuthOptional: tls.VerifyClientCertIfGiven,
	}[v.TLSAuthClients]
	s.bus.ClientAuth = tls.RequireAndVerifyClientCert
	s.dial.Certificates = []tls.Certificate{outward}
	client.Trust(s.dial, trusted)
	return s, nil
}

// Load puts the tls-… directives of v in force for connections to come.
func (p *Provider) Load(v *config.Values) error {
	s, err := newConfigs(v)
	if err == nil {
		p.current.Store(s)
	}
	return err
}

// errNoTLS ends a connection that began before TLS was switched off.
var errNoTLS = errors.New("TLS is not configured any more")

// server is a configuration that asks for pick's part of the secrets at each handshake.
func (p *Provider) server(pick func(*configs) *tls.Config) *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if s := p.current.Load(); s != nil {
			return pick(s), nil
		}
		return nil, errNoTLS
	}}
}

// Bus serves both ends of the bus' connections.
func (p *Provider) Bus() *tls.Config {
	c := p.server(func(s *configs) *tls.Config { return s.bus })
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if s := p.current.Load(); s != nil {
			return &s.dial.Certificates[0], nil
		}
		return nil, errNoTLS
	}
	c.InsecureSkipVerify = true // VerifyConnection does
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if s := p.current.Load(); s != nil {
			return s.dial.VerifyConnection(state)
		}
		return errNoTLS
	}
	return c
}

// Clients returns the configuration for the TLS client port.
func (p *Provider) Clients() *tls.Config {
	return p.server(func(s *configs) *tls.Config { return s.clients })
}

// Dial returns the current configuration for outgoing connections, or nil if TLS is disabled.
func (p *Provider) Dial() *tls.Config {
	if s := p.current.Load(); s != nil {
		return s.dial
	}
	return nil
}
