package node

import (
	"os"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/peers"
	"github.com/sextantdb/sextant/cluster/topology"
)

func (f *front) consoleSettings() console.Settings {
	v := f.cfg.Now()
	tlsOnly := tcpPort(v) == 0 && tlsPort(v) != 0
	s := console.Settings{
		Network: "tcp", Addr: clientAddr(v), SelfTLS: tlsOnly, PreferTLS: peerConfig(v).UsesTLS(peers.Member), TLS: f.tls.Dial(),
		SourceAddr: v.BindSourceAddr, CertRequired: tlsOnly && v.TLSAuthClients == TLSAuthYes,
		Hosts:     append(strings.Fields(v.HTTPAllowedHosts), v.HTTPBind, v.ClusterAnnounceHostname),
		MinCopies: f.requiredCopies(), Sentinel: f.mode == "sentinel",
	}
	if name, err := os.Hostname(); err == nil {
		s.Hosts = append(s.Hosts, name)
	}
	if tcpPort(v) == 0 && tlsPort(v) == 0 {
		s.Network = "unix"
	}
	return s
}

// onClusterEvents and onReroute run on the agent's loop.
func (n *Node) onClusterEvents(events []core.Event) {
	n.clusterEvents(events)
	n.updateTimeline(events)
}

func (n *Node) onReroute(old, now *topology.View) {
	n.reroute(old, now)
	n.updateTimeline(nil)
}

func (n *Node) updateTimeline(events []core.Event) {
	if n.console == nil {
		return
	}
	n.console.Observe(events, time.Duration(n.cfg.Now().ClusterNodeTimeout)*time.Millisecond)
}
