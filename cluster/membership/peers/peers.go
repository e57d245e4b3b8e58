// Package peers opens connections from a node to the client port of another server. It owns the choice of port and TLS, the source
// address, the credentials and the timeout of the login. It does not know what a connection is used for, and keeps no pool.
package peers

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"strconv"

	"github.com/sextantdb/sextant/cluster/topology"
)

// Purpose selects the directives that decide whether a connection uses TLS.
type Purpose uint8

const (
	// Replication connects a replica to its primary, or a Sentinel to a server. It follows tls-replication.
	Replication Purpose = iota
	// Migrate connects MIGRATE to the address that its client gave. It follows tls-cluster.
	Migrate
	// Member connects to a member of the cluster. It follows either directive.
	Member
)

// Config holds the directives for outgoing connections.
type Config struct {
	TLSCluster, TLSReplication          bool
	MasterUser, MasterAuth, RequirePass string
}

// UsesTLS reports whether connections for p use TLS.
func (c Config) UsesTLS(p Purpose) bool {
	return c.TLSReplication && p != Migrate || c.TLSCluster && p != Replication
}

// NodeCredentials returns the credentials with which a node logs in to a member on its own behalf. They are those of a replica.
// Without masterauth, the node uses its own password, which the members usually share.
func (c Config) NodeCredentials() Credentials {
	if password := cmp.Or(c.MasterAuth, c.RequirePass); password != "" {
		return Credentials{User: c.MasterUser, Password: password}
	}
	return Credentials{}
}

// Credentials identify a user. The zero value means that the connection does not log in.
type Credentials struct{ User, Password string }

// Command returns the AUTH command, for callers that send it within a pipeline or a handshake of their own.
func (c Credentials) Command() []string {
	if c.User == "" {
		return []string{"AUTH", c.Password}
	}
	return []string{"AUTH", c.User, c.Password}
}

// ErrNoTLS means that the connection needs TLS, which this node has not configured.
var ErrNoTLS = errors.New("it accepts only TLS, which this node has not configured")

// TLSMode says which client port of a member is used. A member that has only a TLS port is always reached through it.
type TLSMode uint8

const (
	// PreferPlain uses the plain port if the member has one.
	PreferPlain TLSMode = iota
	// PreferTLS uses the TLS port if the member has one.
	PreferTLS
	// RequireTLS never sends plain text. The handshake fails if the member has no TLS port.
	RequireTLS
)

// Dialer connects to the members of a cluster.
type Dialer struct {
	Mode       TLSMode
	TLS        *tls.Config // nil if the node has no TLS configuration
	SourceAddr string
}

// Endpoint returns the client endpoint of a member, or ErrNoTLS.
func (d Dialer) Endpoint(n *topology.Node) (Endpoint, error) {
	e := Endpoint{Addr: net.JoinHostPort(n.IP, strconv.Itoa(int(n.ClientPort(d.Mode != PreferPlain)))), SourceAddr: d.SourceAddr}
	if d.Mode == RequireTLS || n.Port == 0 || d.Mode == PreferTLS && n.TLSPort != 0 {
		e.TLS = d.TLS
		if e.TLS == nil {
			return Endpoint{}, ErrNoTLS
		}
	}
	return e, nil
}
