package repl

import (
	"time"

	"github.com/sextantdb/sextant/cluster/shard/commit"
)

// Strict is what strict mode needs beside replication itself: a client is told nothing that a replica which may lead next
// does not have. The cluster machine says which those are (Engine.Require). Immutable; all functions may be called from any goroutine.
type Strict struct {
	// On reports whether the node is in strict mode now. If it is nil, the node always is.
	On func() bool
	// Self is the member that this node is at the moment.
	Self func() Member
	// Led is optional. It is called with all stripes held when this node becomes a primary, and it must call barrier
	// once. Clients may see the node's data when Committed has reached the total that barrier returns.
	Led func(barrier func() int64)
	// Committed is optional. It reports that replies up to total, as Stream.Need counts, may leave.
	Committed func(total int64)
	// Changed is optional. It is called like Replies.InSyncChanged.
	Changed func()
	// Discard is called before our data is given up for a copy. After an error it must be kept.
	Discard func() error
	// Replaced is called when our data has been, before we acknowledge any of the new: no older file may vouch for it after a crash.
	Replaced func() error
	// Durable reports whether this node vouches after a crash for what it has acknowledged: then it must be on disk first.
	Durable func() bool
}

func (e *env) strict() bool {
	s := e.deps.Strict
	return s != nil && (s.On == nil || s.On())
}

// HoldReplies switches the commit path of a primary to strict mode.
func (e *Engine) HoldReplies() {
	e.ensureBacklog()
	e.storage.Exclusive(func() {
		before := e.Stream.Offset()
		e.commits.Hold(e.Stream.LastWrite(), e.barrier)
		e.data.skip(e.Stream.Offset() - before) // the barrier changes no data
	})
	e.Ship()
}

// Requirement is who must have what a client is told, besides this node.
type Requirement struct {
	Token      uint64
	Members    []Member // at most 64
	Sure       int      // so many of them count for Options.MinCopies
	AckTimeout time.Duration
}

// identity is the REPLCONF option by which a replica names its Member before it acknowledges.
const identity = "sextant-replica"

// Require replaces the in-sync set. It takes effect before it returns, and it takes no stripes.
func (e *Engine) Require(r Requirement) {
	set := commit.Requirement{Token: r.Token, Sure: r.Sure, AckTimeout: r.AckTimeout}
	for _, m := range r.Members {
		set.Members = append(set.Members, commit.Member(m))
	}
	e.commits.Require(set)
}
