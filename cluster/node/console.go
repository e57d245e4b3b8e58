package node

import (
	"net"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/topology"
)

// openConsole serves http-port.
func (n *Node) openConsole(v *Values) error {
	if v.HTTPPort == 0 {
		return nil
	}
	from := console.Sources{Metrics: n.stats.Metrics, Value: n.stats.Value, Live: n.notLive, Ready: n.notReady}
	if n.agent != nil {
		from.View = n.agent.View
	}
	addr := net.JoinHostPort(v.HTTPBind, strconv.FormatInt(v.HTTPPort, 10))
	var err error
	n.console, err = console.Start(addr, from, func(err error) { n.log.Warn("The HTTP server stopped: {error}", zap.Error(err)) })
	if err == nil {
		n.log.Info("Serving metrics, health checks and the console at http://{addr}", zap.String("addr", addr))
	}
	return err
}

// notLive is why a process should be ended and started anew.
func (n *Node) notLive() string {
	if n.agent == nil {
		return ""
	}
	limit := time.Duration(n.cfg.Now().ClusterNodeTimeout) * time.Millisecond / 2
	if silent := time.Duration(n.heart.silent()); silent > limit {
		return "commands have not been executed for " + silent.Round(time.Millisecond).String()
	}
	return ""
}

// notReady is why clients should not be sent here. A node that is to become part of a cluster is ready: somebody must be able to
// tell it so.
func (n *Node) notReady() string {
	switch {
	case n.stopping.Load():
		return "shutting down"
	case n.loading():
		return "loading the data set"
	case n.repl.Stale():
		return "the link to the primary is down"
	}
	if n.agent != nil {
		if v := n.agent.View(); v.VoterVer > 0 && v.Role == topology.RolePrimary && !v.Serving && v.Nodes[v.Me].SlotCount > 0 {
			return v.NotServing
		}
	}
	return n.notLive()
}
