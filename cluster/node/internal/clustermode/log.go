package clustermode

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// clusterLines gives the level and message of each cluster event. Where Redis logs the same event, the
// message begins with Redis' text, which tools match on. See clusterMessage for the placeholders.
var clusterLines = map[core.EventKind]struct {
	level    zapcore.Level
	template string
}{
	core.EvNodeAdded:       {logging.Notice, "Added node {node}: {text}"},
	core.EvNodeRemoved:     {logging.Notice, "Removed node {node}: {text}"},
	core.EvNodeAddress:     {logging.Notice, "Address updated for node {id}: {text}"},
	core.EvNodeSuspect:     {logging.Notice, "*** NODE {id} possibly failing. {node}: {text}"},
	core.EvNodeReported:    {logging.Verbose, "Node {by} reported node {id} as not reachable. {Text}"},
	core.EvNodeFailed:      {logging.Warning, "Marking node {id} as failing (quorum reached). {node} is down: {text}"},
	core.EvNodeBack:        {logging.Notice, "Clear FAIL state for node {id}: it is reachable again. {node}: {text}"},
	core.EvClusterState:    {logging.Notice, "Cluster state changed: {text}"},
	core.EvClusterID:       {logging.Notice, "Cluster ID {text}"},
	core.EvVoterSet:        {logging.Verbose, "Voter set: {text}"},
	core.EvFormation:       {logging.Notice, "Forming the cluster: {text}"},
	core.EvElectionStarted: {logging.Notice, "Starting a failover election for epoch {epoch}. {Text}"},
	core.EvElectionWon:     {logging.Notice, "Failover election won: I'm the new master. Epoch {epoch}, {text}"},
	core.EvElectionLost:    {logging.Notice, "Not elected in epoch {epoch}: {text}"},
	core.EvVoteGranted:     {logging.Notice, "Failover auth granted to {id} for epoch {epoch}. Candidate {node}, {text}"},
	core.EvVoteRefused:     {logging.Verbose, "Failover auth denied to {id}: {text}"},
	core.EvLeaseLost:       {logging.Warning, "Primary lease {text}. Refusing requests for this shard until a quorum of voters renews it"},
	core.EvLeaseHeld:       {logging.Notice, "Primary lease acquired in epoch {epoch}, {text}"},
	core.EvRole:            {logging.Notice, "Role of this node: {text}"},
	core.EvRecord:          {logging.Verbose, "Shard record updated in epoch {epoch}: {text}"},
	core.EvSlotMap:         {logging.Notice, "Slot map: {text}"},
	core.EvSlotsLost:       {logging.Warning, "Lost slots to {node}: {text}"},
	core.EvEpoch:           {logging.Notice, "Config epoch collision with {node}: {text}"},
	core.EvHandover:        {logging.Notice, "Planned failover with {node}: {text}"},
	core.EvReplicaMigrated: {logging.Notice, "Migrating to orphaned master {id}: {text}"},
	core.EvSharedTimeout:   {logging.Warning, "Timed out waiting for the shared state to follow a voter change: {text}"},
	core.EvInSyncRemoval:   {logging.Notice, "Removing replica {node} from the in-sync set: {text}"},
	core.EvReset:           {logging.Notice, "Cluster state reset ({text})"},
	core.EvDropped:         {logging.Verbose, "Ignored a message from {node}: {text}"},
	core.EvRefusal:         {logging.Verbose, "Cluster operation refused: {text}"},
	core.EvTwin:            {logging.Warning, "Duplicate node ID: {text}"},
	core.EvStuck:           {logging.Warning, "{Text}"},
	core.EvEra:             {logging.Warning, "Quorum recovery: {text}"},
	core.EvMixed:           {logging.Warning, "Configuration mismatch with {node}: {text}"},
	core.EvOutdated:        {logging.Warning, "Ignoring node {node}: {text}"},
	core.EvForfeit:         {logging.Warning, "{Text}"},
	core.EvRestore:         {logging.Warning, "Restore: {text}"},
}

// clusterEvents logs events and adds them to the console's timeline. It runs on the agent's loop, after the resulting View was published.
func (c *Mode) clusterEvents(events []core.Event) {
	var v *topology.View
	if c.agent.Agent != nil { // nil while it is opened
		v = c.agent.View()
	}
	for _, e := range events {
		level := clusterLevel(v, e)
		if !c.Log.Enabled(level) {
			continue
		}
		c.Log.Emit(level, clusterMessage(v, e), clusterFields(v, e)...)
	}
	c.UpdateTimeline(events)
}

// clusterFields returns the fields of an event for structured logs. They hold the codes that CLUSTER INFO shows.
func clusterFields(v *topology.View, e core.Event) []zap.Field {
	fields := append(logging.EventFields("cluster", e.Kind.String()), peerFields(v, e.Node)...)
	if e.Epoch != 0 {
		fields = append(fields, zap.Uint64("epoch", e.Epoch))
	}
	switch e.Kind {
	case core.EvClusterState:
		fields = append(fields, zap.Stringer("state", e.State))
	case core.EvElectionStarted, core.EvElectionWon, core.EvVoteGranted, core.EvVoteRefused:
		fields = append(fields, zap.Stringer("reason", e.Reason), zap.Int64("offset", e.Offset))
	}
	if e.Refusal != "" {
		fields = append(fields, zap.String("refusal", string(e.Refusal)))
	}
	return fields
}

func clusterLevel(v *topology.View, e core.Event) zapcore.Level {
	outage := e.Kind == core.EvClusterState && e.State != topology.StateOK && !e.Planned
	if outage || repairsStateFile(v, e) {
		return logging.Warning
	}
	if e.Kind == core.EvVoterSet && !e.Node.IsZero() { // a recovery, not routine bookkeeping
		return logging.Notice
	}
	return clusterLines[e.Kind].level
}

// repairsStateFile distinguishes records dropped from nodes.conf from a peer's dropped messages.
func repairsStateFile(v *topology.View, e core.Event) bool {
	return e.Kind == core.EvDropped && (v == nil || e.Node == v.Self)
}

// clusterMessage describes an event for an operator. v may be nil.
func clusterMessage(v *topology.View, e core.Event) string {
	template, text := cmp.Or(clusterLines[e.Kind].template, "{Text}"), e.Text
	switch {
	case e.Kind == core.EvClusterState:
		text = e.State.String()
		if e.StateReason != "" {
			text += ". " + capitalize(e.StateReason)
		}
	case e.Kind == core.EvNodeSuspect && e.Planned:
		template = "Node {node} has shut down, and has not returned yet: {text}"
	case e.Follows:
		template = "Configuration change detected. Reconfiguring myself as a replica of {id}. The primary is {node}"
	case repairsStateFile(v, e):
		template = "{Text}"
	}
	return strings.NewReplacer("{node}", nodeName(v, e.Node), "{id}", calledID(v, e.Node), "{by}", calledID(v, e.By),
		"{epoch}", strconv.FormatUint(e.Epoch, 10), "{text}", text, "{Text}", capitalize(text)).Replace(template)
}

func capitalize(s string) string {
	first := min(1, len(s))
	return strings.ToUpper(s[:first]) + s[first:]
}

// peerFields identifies another node. It returns nothing for this node.
func peerFields(v *topology.View, id bus.NodeID) []zap.Field {
	if v == nil || id.IsZero() || id == v.Self {
		return nil
	}
	fields := []zap.Field{zap.Stringer("peer_id", id)}
	if addr := knownAddr(v, id); addr != "" {
		fields = append(fields, zap.String("peer_addr", addr))
	}
	return fields
}

// calledID returns a node's full ID, followed by its cluster-announce-human-nodename if it has one.
func calledID(v *topology.View, id bus.NodeID) string {
	if v != nil {
		if i, ok := v.Find(id); ok && v.Nodes[i].Name != "" {
			return fmt.Sprintf("%s (%s)", id, v.Nodes[i].Name)
		}
	}
	return id.String()
}

// nodeName returns a node's address, if it is known, and its short ID.
func nodeName(v *topology.View, id bus.NodeID) string {
	if addr := knownAddr(v, id); addr != "" {
		return fmt.Sprintf("%s (%s)", addr, id.Short())
	}
	return id.Short()
}

func knownAddr(v *topology.View, id bus.NodeID) string {
	if v != nil {
		if i, ok := v.Find(id); ok && v.Nodes[i].IP != "" {
			return net.JoinHostPort(v.Nodes[i].IP, strconv.Itoa(int(v.Nodes[i].Port)))
		}
	}
	return ""
}

// logRoleChanges logs the other nodes whose role differs between two views, so that any node's log shows a failover.
func logRoleChanges(log *logging.Log, old, now *topology.View) {
	for i := range now.Nodes {
		a := &now.Nodes[i]
		j, known := old.Find(a.ID)
		if !known || a.Myself || old.Nodes[j].Role == a.Role {
			continue
		}
		name, peer := nodeName(now, a.ID), peerFields(now, a.ID)
		switch {
		case a.Role == topology.RolePrimary && a.SlotCount == 0 && a.Health != topology.Online:
			// A replaced primary is listed as a primary while it is down, as in Redis. It has not been promoted.
		case a.Role == topology.RolePrimary:
			slots := slotText(a.Ranges)
			peer = append(peer, zap.Uint64("epoch", a.Epoch), zap.String("slots", slots))
			log.Emit(logging.Notice, fmt.Sprintf("Node %s is now a primary: epoch %d, slots %s", name, a.Epoch, slots),
				append(logging.EventFields("cluster", "peer-promoted"), peer...)...)
		case !a.Primary.IsZero():
			peer = append(peer, zap.Stringer("primary_id", a.Primary))
			log.Emit(logging.Notice, fmt.Sprintf("Node %s is now a replica of %s", name, nodeName(now, a.Primary)),
				append(logging.EventFields("cluster", "peer-demoted"), peer...)...)
		}
	}
}

func slotText(ranges []slot.Range) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return cmp.Or(strings.Join(texts, " "), "none")
}
