package repl

import "sync/atomic"

// role owns whether the node is a replica. Only the Engine has it, and the sides read it through a roleView. It changes before
// Engine.Start, or under Engine.roleMu and all stripes.
type role struct {
	env     *env // immutable
	replica atomic.Bool
}

// becomeReplica makes the journal relay a stream in which streamDB is selected. Such a journal drops local writes.
func (r *role) becomeReplica(streamDB int) {
	r.env.commits.Follow()
	r.env.Stream.Relay(streamDB)
	r.replica.Store(true)
}

// becomePrimary lets local writes in. REQUIRES: the journal has begun a history of its own.
func (r *role) becomePrimary() { r.replica.Store(false) }

// roleView is the read-only form of role.
type roleView struct{ replica *atomic.Bool }

// Load reports whether the node is a replica.
func (v roleView) Load() bool { return v.replica.Load() }
