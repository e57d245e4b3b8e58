package clustermode

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// clusterAgent is the components' handle on the cluster agent. It exists before the agent, which calls them while it opens.
type clusterAgent struct {
	*agent.Agent // nil until agent.Open returns, then immutable

	nextView atomic.Pointer[topology.View] // the view that is published next, or was last

	groups func() *slot.Groups // immutable
}

// leased reports whether this node is a primary with a valid lease.
func (a *clusterAgent) leased() bool { return a.View().Serving && agent.BootTime() < a.Lease() }

// absent reports whether a member without slots has stopped answering. Without a quorum, this node may be the one that is cut off.
func (a *clusterAgent) absent(id bus.NodeID) bool {
	if silence, _ := a.Silence(id); silence < health.SilenceLimit {
		return false
	}
	v := a.View()
	i, member := v.Find(id)
	return member && v.HasQuorum && v.Nodes[i].SlotCount == 0
}

// servesKey consults both views, because requests are routed by a view just before it is published.
func (a *clusterAgent) servesKey(key []byte) bool {
	s, v, next := a.groups().Of(key), a.View(), a.nextView.Load()
	return v.MyShardOwns(s) || v.Opened.Has(s) || next.MyShardOwns(s) || next.Opened.Has(s)
}

// locate implements link.Options.Locate. In a large cluster, most nodes have no control connection with this one.
func (a *clusterAgent) locate(id bus.NodeID) []string {
	v := a.View()
	i, member := v.Find(id)
	if !member || !v.Nodes[i].Linked {
		return nil
	}
	p := &v.Nodes[i]
	return busTarget(core.Peer{ID: id, IP: p.IP, Host: p.Host, CPort: p.CPort}).Addrs
}
