package node

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/slot"
)

// Packages emit typed events; here they become log lines.

func (f *front) serverEvent(e server.Event) {
	switch e := e.(type) {
	case server.ConnAccepted:
		f.log.Verbose("Accepted %s", e.Addr)
	case server.ConnRejected:
		f.log.Verbose("Rejected %s: %s", e.Addr, e.Reason)
	case server.ConnClosed:
		if errors.Is(e.Why, dispatch.ErrCrossProtocol) {
			f.warnCrossProtocol(e.Addr)
		}
		f.log.Verbose("Client closed connection id=%d addr=%s: %v", e.ID, e.Addr, e.Why)
	case server.LimitHit:
		f.log.Warning("Client id=%d addr=%s class=%s closed: %v (%d, limit %d)", e.ID, e.Addr, e.Class, e.Why, e.Bytes, e.Limit)
	case server.ProtocolFailed:
		query := e.Query
		if f.cfg.Now().HideUserDataFromLog {
			query = []byte("*redacted*")
		}
		f.log.Verbose("Protocol error (%s) from client id=%d addr=%s. Query buffer during protocol error: %q", e.Err, e.ID, e.Addr, query)
	case server.AcceptFailed:
		f.log.Warning("Error accepting a client connection on %s: %v", e.Listener, e.Err)
	case server.HandshakeFailed:
		f.log.Warning("Error accepting a client connection: %v (addr=%s laddr=%s)", e.Err, e.Addr, e.Listener)
	case server.BindFailed:
		f.log.Warning("Could not bind %s: %v; going on without it", e.Addr, e.Err)
	}
}

// warnCrossProtocol tells of an attack, at most once a minute.
func (f *front) warnCrossProtocol(addr string) {
	now := nowMs()
	if last := f.attackTold.Load(); now-last < 60_000 || !f.attackTold.CompareAndSwap(last, now) {
		return
	}
	f.log.Warning("Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to this server. "+
		"This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your data. Connection from %s aborted.", addr)
}

func (n *Node) persistEvent(e persist.Event) {
	switch e.Level() {
	case persist.Debug:
		n.log.Debug("%s", e.String())
	case persist.Warning:
		n.log.Warning("%s", e.String())
	default:
		n.log.Notice("%s", e.String())
	}
}

func (n *Node) replEvent(e repl.Event) {
	if e.Warning {
		n.log.Warning("%s", e.Text)
	} else {
		n.log.Notice("%s", e.Text)
	}
	if n.agent != nil {
		n.agent.Poke()
	}
	if e.Kind == repl.EvReplicaOnline || e.Kind == repl.EvReplicaLost {
		n.refreshGates() // min-replicas-to-write
	}
	if v := n.cfg.Now(); e.Kind == repl.EvApplyError && v.ReplicaReadOnly && v.PropagationErrorBehavior != PropagationIgnore {
		panic("This replica panicked sending an error to its master: " + e.Text) // it was asked for: the data differs
	}
}

// clusterLevels are the levels of events that are not worth a notice or worth more than one.
var clusterLevels = map[core.EventKind]func(*Log, string, ...any){
	core.EvLeaseHeld: (*Log).Verbose, core.EvRecord: (*Log).Verbose, core.EvDropped: (*Log).Verbose,
	core.EvVoteRefused: (*Log).Verbose, core.EvRefusal: (*Log).Verbose,
	core.EvNodeReported: (*Log).Verbose,
	core.EvNodeFailed:   (*Log).Warning, core.EvLeaseLost: (*Log).Warning, core.EvSlotsLost: (*Log).Warning,
	core.EvTwin: (*Log).Warning, core.EvStuck: (*Log).Warning, core.EvEra: (*Log).Warning, core.EvMixed: (*Log).Warning,
	core.EvRestore: (*Log).Warning,
}

// clusterEvents logs what happened, and to which node. It is called on the agent's loop, after
// the View that came of it was published.
func (n *Node) clusterEvents(events []core.Event) {
	var v *topology.View
	if n.agent != nil { // nil while it is opened
		v = n.agent.View()
	}
	for _, e := range events {
		write := clusterLevels[e.Kind]
		if write == nil {
			write = (*Log).Notice
		}
		line := eventLine(v, e)
		if words := redisWords(v, &e); words != "" {
			line = words + " [" + line + "]"
		}
		write(n.log, "%s", line)
	}
}

// redisWords is what Redis logs when the same happens there, for those who look for these lines; "" when it says nothing,
// or there is no such thing. v may be nil.
func redisWords(v *topology.View, e *core.Event) string {
	node := calledID(v, e.Node)
	switch e.Kind {
	case core.EvNodeSuspect:
		return fmt.Sprintf("*** NODE %s possibly failing", node)
	case core.EvNodeReported:
		return fmt.Sprintf("Node %s reported node %s as not reachable.", calledID(v, e.By), node)
	case core.EvNodeFailed:
		return fmt.Sprintf("Marking node %s as failing (quorum reached).", node)
	case core.EvNodeBack:
		return fmt.Sprintf("Clear FAIL state for node %s: it is reachable again.", node)
	case core.EvClusterState:
		state, _, _ := strings.Cut(strings.TrimPrefix(e.Text, "cluster state is "), " ")
		return "Cluster state changed: " + state
	case core.EvElectionStarted:
		return fmt.Sprintf("Starting a failover election for epoch %d.", e.Epoch)
	case core.EvElectionWon:
		return "Failover election won: I'm the new master."
	case core.EvVoteGranted:
		return fmt.Sprintf("Failover auth granted to %s for epoch %d", node, e.Epoch)
	case core.EvVoteRefused:
		return fmt.Sprintf("Failover auth denied to %s", node)
	case core.EvRole:
		if !e.Node.IsZero() && strings.HasPrefix(e.Text, topology.RoleReplica.String()) {
			return fmt.Sprintf("Configuration change detected. Reconfiguring myself as a replica of %s", node)
		}
	case core.EvReplicaMigrated:
		return fmt.Sprintf("Migrating to orphaned master %s", node)
	}
	return ""
}

// calledID is a node's whole id, and what people call it (cluster-announce-human-nodename).
func calledID(v *topology.View, id bus.NodeID) string {
	if v != nil {
		if i, ok := v.Find(id); ok && v.Nodes[i].Name != "" {
			return fmt.Sprintf("%s (%s)", id, v.Nodes[i].Name)
		}
	}
	return id.String()
}

// eventLine names the other node an event is about by its address; v may be nil.
func eventLine(v *topology.View, e core.Event) string {
	if e.Node == (bus.NodeID{}) || v == nil || e.Node == v.Self {
		return fmt.Sprintf("cluster: %s %s", e.Kind, e.Text)
	}
	return fmt.Sprintf("cluster: %s %s: %s", e.Kind, nodeName(v, e.Node), e.Text)
}

// nodeName is a node's address and the beginning of its id, which stays when the address changes.
func nodeName(v *topology.View, id bus.NodeID) string {
	if i, ok := v.Find(id); ok && v.Nodes[i].IP != "" {
		return fmt.Sprintf("%s (%s)", net.JoinHostPort(v.Nodes[i].IP, strconv.Itoa(int(v.Nodes[i].Port))), id.Short())
	}
	return id.Short()
}

// roleLines say which other nodes became primaries or replicas between two Views: on every
// node the log tells who serves what since when.
func roleLines(old, now *topology.View) (lines []string) {
	for i := range now.Nodes {
		a := &now.Nodes[i]
		j, known := old.Find(a.ID)
		if !known || a.Myself || old.Nodes[j].Role == a.Role {
			continue
		}
		switch {
		case a.Role == topology.RolePrimary:
			lines = append(lines, fmt.Sprintf("cluster: role %s is a primary now, epoch %d, slots %s", nodeName(now, a.ID), a.Epoch, slotText(a.Ranges)))
		case a.Primary != (bus.NodeID{}):
			lines = append(lines, fmt.Sprintf("cluster: role %s is a replica of %s now", nodeName(now, a.ID), nodeName(now, a.Primary)))
		}
	}
	return lines
}

func slotText(ranges []slot.Range) string {
	if len(ranges) == 0 {
		return "none"
	}
	var b strings.Builder
	for i, r := range ranges {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(r.String())
	}
	return b.String()
}
