package tlsconf

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/client"
)

// configs is an immutable set of TLS configurations. Open connections keep the set they started with.
type configs struct {
	clients  *tls.Config // of the TLS port
	bus      *tls.Config // of accepted bus connections, which must always show a certificate
	dial     *tls.Config // of connections to other nodes
	warnings []string
	expiries []Expiry

	peerError error // see checkAsPeer

	settings *Settings // what they were built from
	material material
}

// newConfigs reads the files that v names. It returns nil if TLS is disabled.
func newConfigs(v *Settings) (*configs, error) {
	if !v.enabled {
		return nil, nil
	}
	m, err := readMaterial(v)
	if err != nil {
		return nil, err
	}
	return buildConfigs(v, m)
}

func buildConfigs(v *Settings, m material) (*configs, error) {
	now, trusted := time.Now(), m.trusted(v)
	own, outward := completeChain(m.own, m.cas.Certs, now), completeChain(m.outward, m.cas.Certs, now)
	if trusted == nil && (v.peersUseCA || v.authClients != config.TLSAuthNo) {
		return nil, errors.New("tls-ca-cert-file or tls-ca-cert-dir is required when tls-auth-clients, tls-replication or tls-cluster is enabled")
	}
	base := &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: trusted, SessionTicketsDisabled: !v.sessionCaching,
		DynamicRecordSizingDisabled: true} // replies leave in one piece
	versions, err := parseVersions(v.protocols)
	if err != nil {
		return nil, err
	}
	warnings := m.warnings(v)
	if v.ciphers != "" {
		var skipped []string
		base.CipherSuites, skipped = parseCiphers(v.ciphers)
		if len(base.CipherSuites) == 0 && slices.Min(versions) < tls.VersionTLS13 {
			return nil, fmt.Errorf("tls-ciphers %q selects no supported cipher suite", v.ciphers)
		}
		if len(skipped) > 0 {
			warnings = append(warnings, "tls-ciphers: skipping unsupported terms: "+strings.Join(skipped, ", "))
		}
	}
	if v.userField != config.CertUserOff && v.authClients == config.TLSAuthNo {
		warnings = append(warnings, "tls-auth-clients-user has no effect while tls-auth-clients is no")
	}
	s := &configs{settings: v, material: m, warnings: warnings, expiries: m.expiries(), clients: base.Clone(), bus: base.Clone(), dial: base.Clone()}
	s.peerError = checkAsPeer(v, own, outward, trusted)
	if s.peerError != nil {
		s.warnings = append(s.warnings, "TLS: "+s.peerError.Error())
	}
	s.clients.ClientAuth = [...]tls.ClientAuthType{
		config.TLSAuthNo: tls.NoClientCert, config.TLSAuthYes: tls.RequireAndVerifyClientCert, config.TLSAuthOptional: tls.VerifyClientCertIfGiven,
	}[v.authClients]
	s.bus.ClientAuth = tls.RequireAndVerifyClientCert
	s.dial.Certificates = []tls.Certificate{outward}
	client.Trust(s.dial, trusted)
	for _, c := range []*tls.Config{s.clients, s.bus, s.dial} {
		restrictVersions(c, versions)
	}
	return s, nil
}

// sameFiles reports whether both hold the same certificates, and therefore the same keys.
func (s *configs) sameFiles(other *configs) bool {
	sameChain := func(a, b *tls.Config) bool {
		return slices.EqualFunc(a.Certificates[0].Certificate, b.Certificates[0].Certificate, bytes.Equal)
	}
	return sameChain(s.clients, other.clients) && sameChain(s.dial, other.dial) && s.clients.ClientCAs.Equal(other.clients.ClientCAs)
}

// restrictVersions limits c to versions. crypto/tls takes only a range, so gaps are checked in the handshake.
func restrictVersions(c *tls.Config, versions []uint16) {
	c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions)
	verify := c.VerifyConnection
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if !slices.Contains(versions, state.Version) {
			return fmt.Errorf("%s is not in tls-protocols", tls.VersionName(state.Version))
		}
		if verify == nil {
			return nil
		}
		return verify(state)
	}
}
