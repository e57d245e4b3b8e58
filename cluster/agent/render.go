package agent

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
)

// The looking commands of the CLUSTER group: renderings of the View in RESP.

func clusterInfo(a *Agent, c *command.Ctx) {
	over := uint64(0)
	if links := a.shown.Load(); links != nil {
		over = (*links).OverLimit()
	}
	v := a.View()
	text := v.InfoText(over)
	if v.Wait.Text != "" {
		text += "cluster_election_waits_for:" + v.Wait.Node.String() + "\r\ncluster_election_wait:" + v.Wait.Text + "\r\n"
	}
	if a.opt.Info != nil {
		for _, f := range a.opt.Info() {
			text += f.Name + ":" + f.Value + "\r\n"
		}
	}
	c.Out.Verbatim("txt", text)
}

// overTLS reports whether the client that asks is to see the TLS ports.
func overTLS(c *command.Ctx) bool { return c.Sess.Any(session.TLS) }

// clientView returns the view with the addresses that apply to the calling client.
func clientView(a *Agent, c *command.Ctx) *topology.View {
	return a.View().ForClient(c.Sess.Any(session.IPv6))
}

func clusterNodes(a *Agent, c *command.Ctx) {
	c.Out.Verbatim("txt", clientView(a, c).NodesText(overTLS(c)))
}

func clusterMyID(a *Agent, c *command.Ctx) { c.Out.BulkString(a.View().Self.String()) }

func clusterMyShardID(a *Agent, c *command.Ctx) { c.Out.BulkString(a.View().Shard.String()) }

func clusterReplicas(a *Agent, c *command.Ctx) {
	v := clientView(a, c)
	at, ok := findNode(v, c.Argv[2])
	switch {
	case !ok:
		c.Fail(resp.ErrUnknownNode(string(c.Argv[2])))
		return
	case v.Nodes[at].Role == topology.RoleReplica:
		c.Fail("ERR The specified node is not a master")
		return
	}
	lines := v.ReplicasText(at, overTLS(c))
	c.Out.Array(len(lines))
	for _, l := range lines {
		c.Out.BulkString(l)
	}
}

// refuseIfRemoved makes a client ask another node. It would take an empty reply for the topology of its cluster.
func refuseIfRemoved(a *Agent, c *command.Ctx) bool {
	removed := a.opt.Removed != nil && a.opt.Removed()
	if removed {
		c.Fail("CLUSTERDOWN This node has been removed from its cluster")
	}
	return removed
}

// slotLister runs CLUSTER SLOTS.
type slotLister struct {
	ranges memo[topology.View, []topology.SlotRange]
}

func (l *slotLister) list(a *Agent, c *command.Ctx) {
	if refuseIfRemoved(a, c) {
		return
	}
	v := a.View()
	ranges := l.ranges.get(v, (*topology.View).Slots)
	v = v.ForClient(c.Sess.Any(session.IPv6))
	e := a.routes.Load().endpoint
	c.Out.Array(len(ranges))
	for _, r := range ranges {
		c.Out.Array(2 + len(r.Nodes))
		c.Out.Int(int64(r.First))
		c.Out.Int(int64(r.Last))
		for _, i := range r.Nodes {
			slotsNode(c.Out, &v.Nodes[i], e, overTLS(c))
		}
	}
}

// slotsNode is one node in CLUSTER SLOTS: preferred endpoint, port, id, and a map of the
// other names it has.
func slotsNode(w *resp.Writer, n *topology.Node, e Endpoint, tls bool) {
	w.Array(4)
	if e == EndpointUnknown {
		w.Null()
	} else {
		w.BulkString(e.host(n))
	}
	w.Int(int64(n.ClientPort(tls)))
	w.BulkString(n.ID.String())
	ip := e != EndpointIP
	host := e != EndpointHostname && n.Host != ""
	pairs := 0
	if ip {
		pairs++
	}
	if host {
		pairs++
	}
	if n.Zone != "" {
		pairs++
	}
	w.Map(pairs)
	if ip {
		w.BulkString("ip")
		w.BulkString(n.IP)
	}
	if host {
		w.BulkString("hostname")
		w.BulkString(n.Host)
	}
	if n.Zone != "" {
		w.BulkString("availability-zone")
		w.BulkString(n.Zone)
	}
}

func clusterShards(a *Agent, c *command.Ctx) {
	if refuseIfRemoved(a, c) {
		return
	}
	v := clientView(a, c)
	e := a.routes.Load().endpoint
	shards := v.Shards()
	c.Out.Array(len(shards))
	for _, s := range shards {
		c.Out.Map(2)
		c.Out.BulkString("slots")
		c.Out.Array(2 * len(s.Slots))
		for _, r := range s.Slots {
			c.Out.Int(int64(r.First))
			c.Out.Int(int64(r.Last))
		}
		c.Out.BulkString("nodes")
		c.Out.Array(len(s.Nodes))
		for _, i := range s.Nodes {
			shardNode(c.Out, &v.Nodes[i], e)
		}
	}
}

func shardNode(w *resp.Writer, n *topology.Node, e Endpoint) {
	mark, pairs := w.Defer(), 0
	text := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
		pairs++
	}
	number := func(name string, value int64) {
		w.BulkString(name)
		w.Int(value)
		pairs++
	}
	text("id", n.ID.String())
	if n.Port != 0 {
		number("port", int64(n.Port))
	}
	if n.TLSPort != 0 {
		number("tls-port", int64(n.TLSPort))
	}
	text("ip", n.IP)
	text("endpoint", e.host(n))
	if n.Host != "" {
		text("hostname", n.Host)
	}
	role := "master"
	if n.Role == topology.RoleReplica {
		role = "replica"
	}
	text("role", role)
	number("replication-offset", n.Offset)
	text("health", n.HealthText())
	if n.Zone != "" {
		text("availability-zone", n.Zone)
	}
	w.EndMap(mark, pairs)
}

// linksByDirection merges the bidirectional connections with each peer into the two rows that Redis clients expect: "to", which
// has the send buffers, and "from". A peer's connections must be adjacent.
func linksByDirection(conns []Link) (rows []Link) {
	for i, l := range conns {
		if i == 0 || l.Node != conns[i-1].Node {
			rows = append(rows, Link{Node: l.Node, CreatedMs: l.CreatedMs, Events: "r"},
				Link{Node: l.Node, CreatedMs: l.CreatedMs, Events: "r", Inbound: true})
		}
		to := &rows[len(rows)-2]
		to.Allocated += l.Allocated
		to.Used += l.Used
		if l.Used > 0 {
			to.Events = l.Events
		}
	}
	return rows
}

func clusterLinks(a *Agent, c *command.Ctx) {
	var links []Link
	if shown := a.shown.Load(); shown != nil {
		links = linksByDirection((*shown).Links())
	}
	c.Out.Array(len(links))
	for _, l := range links {
		direction := "to"
		if l.Inbound {
			direction = "from"
		}
		c.Out.Map(6)
		c.Out.BulkString("direction")
		c.Out.BulkString(direction)
		c.Out.BulkString("node")
		c.Out.BulkString(l.Node.String())
		c.Out.BulkString("create-time")
		c.Out.Int(l.CreatedMs)
		c.Out.BulkString("events")
		c.Out.BulkString(l.Events)
		c.Out.BulkString("send-buffer-allocated")
		c.Out.Int(l.Allocated)
		c.Out.BulkString("send-buffer-used")
		c.Out.Int(l.Used)
	}
}

// findNode finds the node that a client names.
func findNode(v *topology.View, word []byte) (int, bool) {
	id, ok := bus.ParseNodeID(string(word))
	if !ok {
		return 0, false
	}
	return v.Find(id)
}
