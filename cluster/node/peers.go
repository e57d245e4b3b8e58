package node

import (
	"context"
	"crypto/tls"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/topology"
	respclient "github.com/sextantdb/sextant/resp/client"
)

func peerConfig(v *Values) peers.Config {
	return peers.Config{
		TLSCluster: v.TLSCluster, TLSReplication: v.TLSReplication,
		MasterUser: v.MasterUser, MasterAuth: v.MasterAuth, RequirePass: v.RequirePass,
	}
}

// peerTLS returns a source of the current TLS settings for p. It yields nil for plain text.
func (f *front) peerTLS(p peers.Purpose) func() *tls.Config {
	return func() *tls.Config {
		if peerConfig(f.cfg.Now()).UsesTLS(p) {
			return f.tls.Dial()
		}
		return nil
	}
}

// memberDialer connects to the client ports of other members.
type memberDialer struct {
	cfg *Config
	tls *tlsconf.Provider
}

// dialMember connects to a member of the cluster and logs in as this node.
func (m memberDialer) dialMember(ctx context.Context, member *topology.Node) (*respclient.Client, error) {
	to, login, err := m.memberEndpoint(member)
	if err != nil {
		return nil, err
	}
	return to.Dial(ctx, login, peers.DefaultTimeout)
}

// memberEndpoint returns how this node reaches a member and logs in to it.
func (m memberDialer) memberEndpoint(member *topology.Node) (peers.Endpoint, peers.Credentials, error) {
	v := m.cfg.Now()
	config, d := peerConfig(v), peers.Dialer{TLS: m.tls.Dial(), SourceAddr: v.BindSourceAddr}
	if config.UsesTLS(peers.Member) {
		d.Mode = peers.RequireTLS
	}
	to, err := d.Endpoint(member)
	return to, config.NodeCredentials(), err
}

// connectLink opens a connection for the endpoint's forwarded requests.
func (m memberDialer) connectLink(ctx context.Context, member *topology.Node) (endpoint.Transport, error) {
	to, login, err := m.memberEndpoint(member)
	if err != nil {
		return endpoint.Transport{}, err
	}
	t := endpoint.Transport{TLS: to.TLS, Login: login}
	to.TLS = nil // the event loop's socket does the handshake
	t.Conn, err = to.Connect(ctx)
	return t, err
}
