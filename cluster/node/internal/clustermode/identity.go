package clustermode

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// identityHost implements identity.Host.
type identityHost struct {
	cfg    *config.Config
	agent  *clusterAgent
	acl    *acl.List
	links  pubLinks
	revoke func(acl.Change)
	shared *overlay.Overlay
}

func (h identityHost) Open() bool               { return h.acl.Default().User().Open() }
func (h identityHost) SharesLogin() bool        { return h.shared.SharesDefaultUser() }
func (h identityHost) Revoke(change acl.Change) { h.revoke(change) }

func (h identityHost) Send(to bus.NodeID, m *bus.Ticket) {
	if _, member := h.agent.View().Find(to); m.Reply || member {
		h.links.SendControl(h.links.Standing(to), to, m)
	}
}

func (h identityHost) Members() (ids []bus.NodeID) {
	nodes := h.agent.View().Nodes
	for i := range nodes {
		if !nodes[i].Myself {
			ids = append(ids, nodes[i].ID)
		}
	}
	return ids
}

// TrustsBus is false if the bus admits peers that the passwords would keep out, or if a member could not send AUTH.
func (h identityHost) TrustsBus() bool {
	v := h.cfg.Now()
	return v.ClusterIdentityLogin && (tlsconf.BusEnabled(v) || v.ClusterBusAuth != config.BusAuthNone) &&
		!slices.ContainsFunc(h.cfg.Renames, func(r command.Rename) bool { return command.Is([]byte(r.From), "AUTH") })
}
