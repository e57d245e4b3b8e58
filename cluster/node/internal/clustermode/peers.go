package clustermode

import (
	"context"
	"errors"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/topology"
	respclient "github.com/sextantdb/sextant/resp/client"
)

// memberDialer connects to the client ports of other members.
type memberDialer struct {
	cfg      *config.Config
	tls      *tlsconf.Provider
	tickets  *identity.Tickets
	failures *dialFailures
}

// ticketFor returns credentials for one login by this node's identity, or an error of package identity.
func ticketFor(ctx context.Context, tickets *identity.Tickets, member *topology.Node) (peers.Credentials, error) {
	password, err := tickets.Request(ctx, member.ID)
	return peers.Credentials{User: identity.User, Password: password}, err
}

// ReplicaLogin implements repl.Deps.Login. It returns empty strings if the primary grants no ticket.
func (c *Mode) ReplicaLogin(ctx context.Context, primary string) (user, password string) {
	id, _ := bus.ParseNodeID(primary)
	v := c.agent.View()
	if i, member := v.Find(id); member {
		if ticket, err := ticketFor(ctx, c.tickets, &v.Nodes[i]); err == nil {
			return ticket.User, ticket.Password
		}
	}
	return "", ""
}

// dialMember connects to a member of the cluster and logs in as this node.
func (m memberDialer) dialMember(ctx context.Context, member *topology.Node) (*respclient.Client, error) {
	to, login, err := m.memberEndpoint(member)
	if err != nil {
		return nil, err
	}
	if ticket, err := ticketFor(ctx, m.tickets, member); err == nil {
		login = ticket
	}
	return to.Dial(ctx, login, peers.DefaultTimeout)
}

// inbound returns the address and the credentials with which a member can connect to this node.
func (m memberDialer) inbound(self *topology.Node, member bus.NodeID) (addr string, _ peers.Credentials, _ error) {
	to, login, err := m.memberEndpoint(self)
	if password, ok := m.tickets.Grant(member); ok {
		login = peers.Credentials{User: identity.User, Password: password}
	}
	return to.Addr, login, err
}

// memberEndpoint returns how this node reaches a member, and the credentials to use without a ticket.
func (m memberDialer) memberEndpoint(member *topology.Node) (peers.Endpoint, peers.Credentials, error) {
	v := m.cfg.Now()
	config, d := host.PeerConfig(v), peers.Dialer{TLS: m.tls.Dial(), SourceAddr: v.BindSourceAddr}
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
	if t.Conn, err = to.Connect(ctx); err != nil {
		return t, err
	}
	ticket, err := ticketFor(ctx, m.tickets, member)
	t.RetryLogin = !errors.Is(err, identity.ErrDeclined)
	if err == nil {
		t.Login = ticket
	} else if errors.Is(err, identity.ErrUnanswered) {
		t.Superseded = m.answersTickets
	}
	return t, nil
}

// answersTickets reports whether a member grants or declines a ticket.
func (m memberDialer) answersTickets(ctx context.Context, member *topology.Node) bool {
	_, err := ticketFor(ctx, m.tickets, member)
	return !errors.Is(err, identity.ErrUnanswered)
}
