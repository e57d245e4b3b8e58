package client

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"sync"
)

// Names are the host names and addresses of the servers that one login is meant for. Anybody can get a certificate from the system's
// roots, so with those, a server must have one for such a name. A nil *Names ignores Add. It is safe for concurrent use.
type Names struct {
	expected string   // for errors; immutable
	replaced []string // by the configuration's ServerName; immutable

	mu       sync.Mutex
	accepted []string // guarded by mu
}

// TrustNames makes config accept a certificate that the system's roots have signed for its ServerName, or if it has none, for the
// host of one of entries. The result takes the names of further servers.
func TrustNames(config *tls.Config, entries []string) *Names {
	var hosts []string
	for _, addr := range entries {
		hosts = append(hosts, hostOf(addr))
	}
	n := &Names{accepted: slices.Compact(hosts)}
	if config.ServerName != "" {
		n.replaced, n.accepted = n.accepted, []string{config.ServerName}
	} else if len(n.accepted) == 1 {
		config.ServerName = n.accepted[0] // a server with several certificates chooses by it
	}
	n.expected = strings.Join(n.accepted, " or ")
	Trust(config, nil)
	verifyChain := config.VerifyConnection
	config.VerifyConnection = func(c tls.ConnectionState) error {
		if err := verifyChain(c); err != nil {
			return err
		}
		return n.verify(c.PeerCertificates[0])
	}
	return n
}

// hostOf also accepts a host without a port.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// Add accepts the host of addr too. It must come from the operator or from a verified server, and not from DNS.
func (n *Names) Add(addr string) {
	host := hostOf(addr)
	if n == nil || host == "" || slices.Contains(n.replaced, host) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Contains(n.accepted, host) {
		n.accepted = append(n.accepted, host)
	}
}

func (n *Names) verify(cert *x509.Certificate) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.ContainsFunc(n.accepted, func(name string) bool { return cert.VerifyHostname(name) == nil }) {
		return nil
	}
	return x509.HostnameError{Certificate: cert, Host: n.expected}
}
