// Package liveness decides when a link between an entry node and an owner ends. Both ends use it, and so does the simulator. It
// also decides whether a request waits for an outage, and whether it is sent, deferred or dropped. The package is pure.
package liveness

import (
	"math"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
)

// IdleLimit is how long an entry node keeps a link that no client uses.
const IdleLimit = 30 * time.Second

// Verdict is what a node does with its end of a link.
type Verdict uint8

const (
	// Keep leaves the link open.
	Keep Verdict = iota
	// Close closes the link at once. The outcome of its unanswered requests is unknown.
	Close
	// Decline tells the entry node that its unanswered requests have not run, and then closes the link.
	Decline
)

// Link is the state of one end of a link.
type Link struct {
	Age time.Duration
	// Unused is how long the link has had neither a request nor the state of a client.
	Unused time.Duration
	// Silent says that the peer's kernel has not answered for the node timeout.
	Silent bool
}

// Peer is the cluster's view of the node at the other end.
type Peer struct {
	// Node is nil if the peer is not a known member.
	Node *topology.Node
	// DownFor is how long the node has not been online.
	DownFor time.Duration
}

// Rules are the current time and the limits.
type Rules struct {
	NowMs                 int64 // on the monotonic clock, like topology.Node.HeardMs
	NodeTimeout, RetryFor time.Duration
}

// quiet reports whether the bus has not heard from a node for the node timeout. A node's health can lag behind its return.
func (r Rules) quiet(n *topology.Node) bool { return r.sinceHeard(n) >= r.NodeTimeout }

// sinceHeard returns the age of a node's last message.
func (r Rules) sinceHeard(n *topology.Node) time.Duration {
	if n.HeardMs == 0 {
		return math.MaxInt64
	}
	return time.Duration(r.NowMs-n.HeardMs) * time.Millisecond
}

// AtOwner judges a link from an entry node. The blocked command of a lost entry node would consume data that no client receives.
// An unknown peer may have just joined, or run a release that does not give its id.
func (r Rules) AtOwner(k Link, p Peer) Verdict {
	switch {
	case k.Silent:
		return Close
	case p.Node != nil && p.Node.Health == topology.Failed && r.quiet(p.Node) && k.Age >= r.NodeTimeout:
		return Decline
	}
	return Keep
}

// AtEntry judges a link to an owner. Closing it leaves the outcome of writes unknown, so the entry node waits for a suspected owner
// that still has slots, and for the last replies of a node that has stopped gracefully.
func (r Rules) AtEntry(k Link, p Peer) Verdict {
	switch {
	case k.Silent, p.Node == nil, k.Unused > IdleLimit:
		return Close
	case p.Node.Health != topology.Online && (p.Node.SlotCount == 0 && r.quiet(p.Node) || p.DownFor > r.RetryFor):
		return Close
	}
	return Keep
}
