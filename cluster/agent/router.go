package agent

import (
	"github.com/sextantdb/sextant/cluster/shard/route"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
)

// Endpoint is cluster-preferred-endpoint-type: how nodes are named to clients.
type Endpoint uint8

const (
	EndpointIP Endpoint = iota
	EndpointHostname
	EndpointUnknown
)

// EndpointNames are the values of the directive.
var EndpointNames = [...]string{EndpointIP: "ip", EndpointHostname: "hostname", EndpointUnknown: "unknown-endpoint"}

func (e Endpoint) String() string { return EndpointNames[e] }

// host is how a client is told to reach n. A hostname that is wanted and not known is "?",
// and an unknown endpoint is empty: the client then keeps the host it dialed.
func (e Endpoint) host(n *topology.Node) string {
	switch e {
	case EndpointHostname:
		if n.Host == "" {
			return "?"
		}
		return n.Host
	case EndpointUnknown:
		return ""
	}
	return n.IP
}

// routes is an immutable version of the routing table. Pings and offsets change the View every second, but the data path
// reroutes its waiting commands only when this version changes.
type routes struct {
	*route.Table
	version  uint64
	endpoint Endpoint
}

func (a *Agent) routeOptions(e Endpoint) route.Options {
	return route.Options{Host: e.host, ChannelsDown: a.opt.ChannelsDown, Leads: a.opt.Leads, ReplicaReads: a.opt.ReplicaReads, Asking: a.opt.Asking}
}

// Version changes whenever Route may answer differently for another reason than the lease.
func (a *Agent) Version() uint64 { return a.routes.Load().version }

// SingleShard reports whether one shard owns all slots, and this node knows of none that is being moved.
func (a *Agent) SingleShard() bool { return a.routes.Load().SingleShard() }

// Route says where a call on one slot may run: contract S36-S40, in the order in which Redis
// decides. It does not allocate for Local.
func (a *Agent) Route(q command.RouteQuery) command.Verdict {
	return a.routes.Load().Route(&q, a.Lease())
}
