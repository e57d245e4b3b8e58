package liveness

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
)

// This file tells a wait for a crash or a partition from the waits of a healthy cluster.

const (
	// refusalLimit is longer than a reset connection takes to reopen, or a handover to reach all nodes.
	refusalLimit = time.Second
	// silenceLimit allows for a few retransmissions on an open connection.
	silenceLimit = 2 * time.Second
	// DelayLimit is longer than a healthy transaction holds a slot.
	DelayLimit = 500 * time.Millisecond
	// recoveryMargin, with two node timeouts, is the time in which the slots that a lost node has blocked are released.
	recoveryMargin = 5 * time.Second
)

// Member is what an entry node knows about a node's availability.
type Member struct {
	Node *topology.Node
	// Silence is how long the node has owed a message on the cluster bus, and Disconnected whether that connection was lost.
	Silence      time.Duration
	Disconnected bool
	// Stopped says that the node has been seen with Node.Leaving, and SinceStop how long ago, on the monotonic clock.
	Stopped   bool
	SinceStop time.Duration
}

// Obstacle is why the last attempt of a request did not run.
type Obstacle uint8

const (
	// NoObstacle means that no attempt has failed.
	NoObstacle Obstacle = iota
	// Delayed means that the request was redirected, or waits for a pause, a migration or a slow command.
	Delayed
	// Held means that a transaction across shards holds its slot. That transaction may need any other node.
	Held
	// Refused means that the link failed, or that the owner does not serve.
	Refused
)

// Wait describes a client's oldest unanswered request.
type Wait struct {
	Owners   []*topology.Node // the nodes that it needs
	Obstacle Obstacle
	// Age is how long it has had this obstacle.
	Age time.Duration
	// RefusedFor is the time from the first to the last of its consecutive refusals.
	RefusedFor time.Duration
}

// Outage says whether a crash or a partition delays a request.
type Outage uint8

const (
	// NoOutage is the verdict on a healthy cluster, and during planned operations.
	NoOutage Outage = iota
	// Impaired is an outage whose end only another attempt can show.
	Impaired
	// Down is an outage that lasts until a node returns or is replaced.
	Down
)

// Survey summarizes the members at one time.
type Survey struct {
	lost, restarting []*topology.Node
	down             bool // the loss of a primary has stopped all shards
	recovering       bool // a lost node may still block slots of other shards
}

// Survey judges the members. state is that of the cluster.
func (r Rules) Survey(state topology.State, members []Member) (s Survey) {
	for _, m := range members {
		n, silence := m.Node, m.Silence
		if silence == 0 && n.Health != topology.Online { // in a large cluster, this node pings only some of the others
			silence = r.sinceHeard(n)
		}
		silent := silence >= min(silenceLimit, r.NodeTimeout) || m.Disconnected && silence >= refusalLimit
		switch lostSinceStop := silent && silence < m.SinceStop; {
		case n.Handshake:
		case n.Leaving, m.Stopped && m.SinceStop < r.RetryFor && !lostSinceStop:
			s.restarting = append(s.restarting, n)
		case silent, n.Loading && n.SlotCount > 0 && !r.quiet(n): // Loading is as old as the last message
			s.lost = append(s.lost, n)
			s.down = s.down || n.SlotCount > 0 && state == topology.StateFail
			s.recovering = s.recovering || n.SlotCount > 0 || silence < 2*r.NodeTimeout+recoveryMargin
		}
	}
	return s
}

// Lost reports whether a node has crashed, is frozen or is cut off.
func (s *Survey) Lost(n *topology.Node) bool {
	return slices.ContainsFunc(s.lost, func(other *topology.Node) bool { return other.ID == n.ID })
}

// Judge returns the outage that a request waits for.
func (s *Survey) Judge(w Wait) Outage {
	explains := func(n *topology.Node) bool {
		return n.SlotCount > 0 || slices.ContainsFunc(w.Owners, func(owner *topology.Node) bool { return owner.Shard == n.Shard })
	}
	switch {
	case slices.ContainsFunc(w.Owners, s.Lost):
		return Down
	case w.Obstacle == NoObstacle:
	case s.down:
		return Down
	case w.Obstacle == Held && s.recovering && w.Age >= DelayLimit,
		w.RefusedFor >= refusalLimit && !slices.ContainsFunc(s.restarting, explains):
		return Impaired
	}
	return NoOutage
}
