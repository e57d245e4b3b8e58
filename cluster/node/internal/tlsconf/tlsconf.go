// Package tlsconf turns the tls-* directives into crypto/tls configurations that can be replaced at run time.
package tlsconf

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/resp/client"
)

// Provider holds the TLS settings in effect. It is safe for concurrent use.
type Provider struct {
	log     *logging.Log
	current atomic.Pointer[configs] // nil while TLS is disabled; written under mu

	reloadError atomic.Pointer[error] // written under mu

	mu         sync.Mutex
	stopReload context.CancelFunc // guarded by mu
}

// New returns a Provider with TLS disabled.
func New(log *logging.Log) *Provider { return &Provider{log: log, stopReload: func() {}} }

// Load applies v to future connections. If it fails, the previous settings stay in effect.
func (p *Provider) Load(v *config.Values) error { return p.load(SettingsOf(v).resolve(v.Path)) }

func (p *Provider) load(v *Settings) error {
	s, err := newConfigs(v)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Outside a cluster, CONFIG SET may be preparing the node for a primary with another authority.
	if err := checkRenewal(p.current.Load(), s); err != nil && v.cluster {
		return err
	}
	p.stopReload()
	p.reloadError.Store(nil)
	p.current.Store(s)
	if s == nil {
		return nil
	}
	p.warn(s)
	if v.reloadSeconds > 0 {
		var ctx context.Context
		ctx, p.stopReload = context.WithCancel(context.Background())
		go p.runReload(ctx, v)
	}
	return nil
}

// Close stops the periodic reload.
func (p *Provider) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopReload()
}

func (p *Provider) runReload(ctx context.Context, v *Settings) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(v.reloadSeconds) * time.Second):
		}
		s, err := newConfigs(v)
		p.mu.Lock()
		if err = cmp.Or(err, checkRenewal(p.current.Load(), s)); ctx.Err() == nil {
			p.reloadError.Store(&err)
		}
		switch {
		case ctx.Err() != nil: // superseded while reading
		case err != nil:
			p.log.Warn("TLS reload failed, keeping the previous certificates: {error}", zap.Error(err))
		case !s.sameFiles(p.current.Load()):
			p.current.Store(s)
			p.log.Notice("TLS certificates reloaded")
		}
		p.mu.Unlock()
	}
}

// forHandshake returns the current settings, or nil. It reads the authorities again if tls-ca-cert-dir has changed, because OpenSSL
// consults that directory in each handshake.
func (p *Provider) forHandshake() *configs {
	current := func(s *configs) bool { return s == nil || caDirChanged(s.settings).Equal(s.material.caDirChanged) }
	if s := p.current.Load(); current(s) {
		return s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.current.Load()
	if current(old) {
		return old
	}
	m, err := old.material.withCurrentCAs(old.settings)
	if err != nil {
		p.log.Warn("TLS reload failed, keeping the previous authorities: {error}", zap.Error(err))
		m.cas = old.material.cas
	} else if m.cas.Unhashed && !old.material.cas.Unhashed { // the operator has removed the last link
		m.cas = client.CAs{}
	}
	s, err := buildConfigs(old.settings, m)
	if err != nil { // these settings were accepted before
		return old
	}
	if !slices.Equal(s.warnings, old.warnings) {
		p.warn(s)
	}
	p.current.Store(s)
	return s
}

func (p *Provider) warn(s *configs) {
	for _, w := range s.warnings {
		p.log.Warning("%s", w)
	}
}

// errNoTLS ends a connection that began before TLS was switched off.
var errNoTLS = errors.New("TLS is no longer configured")

// server returns a configuration that looks up the current settings at each handshake.
func (p *Provider) server(pick func(*configs) *tls.Config) *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if s := p.forHandshake(); s != nil {
			return pick(s), nil
		}
		return nil, errNoTLS
	}}
}

// Bus returns the configuration for accepted cluster bus connections.
func (p *Provider) Bus() *tls.Config {
	c := p.server(func(s *configs) *tls.Config { return s.bus })
	c.ClientAuth = tls.RequireAndVerifyClientCert
	return c
}

// Clients returns the configuration for the TLS client port.
func (p *Provider) Clients() *tls.Config {
	return p.server(func(s *configs) *tls.Config { return s.clients })
}

// Dial returns the current configuration for outgoing connections, or nil if TLS is disabled.
func (p *Provider) Dial() *tls.Config {
	if s := p.forHandshake(); s != nil {
		return s.dial
	}
	return nil
}

// UserNames returns the ACL user names that a certificate claims, in order of preference.
func UserNames(cert *x509.Certificate, field config.CertUserField) (names []string) {
	switch {
	case field == config.CertUserCN && cert.Subject.CommonName != "":
		names = append(names, cert.Subject.CommonName)
	case field == config.CertUserURI:
		for _, uri := range cert.URIs {
			names = append(names, uri.String())
		}
	}
	return names
}
