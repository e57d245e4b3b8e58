package repl

import "sync/atomic"

// role records whether the node is a replica. Only the Engine changes it; primarySide and replicaSide read it through a
// roleView. It changes before Engine.Start, or under Engine.roleMu and all stripes, so it is stable for a command that
// holds a stripe.
type role struct {
	env     *env // immutable
	replica atomic.Bool
}

// becomeReplica switches the journal to relaying the primary's stream, in which the database streamDB is selected. The
// journal then ignores local writes.
func (r *role) becomeReplica(streamDB int) {
	r.env.commits.Follow()
	r.env.Stream.Relay(streamDB)
	r.replica.Store(true)
}

// becomePrimary marks the node as a primary. REQUIRES: the journal records local writes, under a new replication ID.
func (r *role) becomePrimary() { r.replica.Store(false) }

// roleView is the read-only form of role.
type roleView struct{ replica *atomic.Bool }

// Load reports whether the node is a replica.
func (v roleView) Load() bool { return v.replica.Load() }
