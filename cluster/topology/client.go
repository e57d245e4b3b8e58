package topology

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// ForClient returns the view with the addresses that nodes announce to IPv4 or to IPv6 clients.
func (v *View) ForClient(ipv6 bool) *View {
	if !slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Client != bus.ClientAddr{} }) {
		return v
	}
	shown := *v
	shown.Nodes = slices.Clone(v.Nodes)
	for i := range shown.Nodes {
		n := &shown.Nodes[i]
		ip := n.Client.IPv4
		if ipv6 {
			ip = n.Client.IPv6
		}
		n.IP, n.Port, n.TLSPort = cmp.Or(ip, n.IP), cmp.Or(n.Client.Port, n.Port), cmp.Or(n.Client.TLSPort, n.TLSPort)
	}
	return &shown
}
