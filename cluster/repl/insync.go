package repl

import (
	"slices"
	"time"
)

// Strict is what strict mode needs beside replication itself: a client is told nothing that a replica which may lead next
// does not have. The cluster machine says which those are (Engine.Require). Immutable; all functions may be called from any goroutine.
type Strict struct {
	// Self is the member that this node is at the moment.
	Self func() Member
	// Led is called with every stripe held when this node is about to lead: what it holds may be news to others, so clients may
	// be told of it once Committed has reached what barrier returns. barrier is to be called once replies wait.
	Led func(barrier func() int64)
	// Committed: everything up to total, as Stream.Need counts, is where it must be.
	Committed func(total int64)
	// Changed says that InSync has something new to tell.
	Changed func()
	// Discard is called before our data is given up for a copy. After an error it must be kept.
	Discard func() error
	// Replaced is called when our data has been, before we acknowledge any of the new: no older file may vouch for it after a crash.
	Replaced func() error
	// Durable reports whether this node vouches after a crash for what it has acknowledged: then it must be on disk first.
	Durable func() bool
}

// Requirement is who must have what a client is told, besides this node.
type Requirement struct {
	Token      uint64
	Members    []Member // at most 64
	Sure       int      // so many of them count for Options.MinCopies
	AckTimeout time.Duration
}

// inSync is how far those are. Guarded by Engine.mu.
type inSync struct {
	need   Requirement
	told   int64  // clients may know of everything up to here from whoever led before
	done   int64  // offset that all members have acknowledged since this node leads
	caught uint64 // see Engine.InSync
	asked  []asked

	shortages uint64 // how often there have come to be fewer copies than Options.MinCopies
	short     uint64 // the number of the present one; 0: there are enough
	excused   bool   // see Engine.Excuse
}

// asked is how far the stream was when clients were last told of, or waited for, something, as seen at a time (Unix ms).
type asked struct{ at, offset int64 }

// identity is what a replica calls itself on the link, before it acknowledges as that.
const identity = "sextant-replica"

// Require takes effect before it returns. It takes no stripes.
func (e *Engine) Require(r Requirement) {
	e.mu.Lock()
	e.inSync.need = r
	e.countCopiesLocked()
	e.commitLocked()
	e.mu.Unlock()
	e.deps.Strict.Changed()
}

func (e *Engine) countCopiesLocked() {
	s := &e.inSync
	if s.need.Sure+1 >= e.opts.Load().MinCopies {
		s.short = 0
	} else if s.short == 0 {
		s.shortages++
		s.short, s.excused = s.shortages, false
	}
	alone := s.need.Token != 0 && len(s.need.Members) == 0 && s.mayCommit()
	if e.alone.Swap(alone) && !alone {
		s.told = max(s.told, e.Stream.Offset()) // whoever was told not to wait had appended before
	}
}

func (s *inSync) mayCommit() bool { return s.short == 0 || s.excused }

// Shortage is not 0 while fewer nodes are to have what clients are told than MinCopies wants. It is another number each time.
func (e *Engine) Shortage() (number uint64, excused bool) {
	if e.replica.Load() {
		return 0, false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.inSync.short, e.inSync.excused
}

// Excuse says that in this Shortage no client can write any more, and that none will be told that he has: what else there is to
// tell need not wait for its end.
func (e *Engine) Excuse(shortage uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := &e.inSync; s.short == shortage {
		s.excused = true
		e.countCopiesLocked()
		e.commitLocked()
	}
}

// Alone reports whether nobody else must have what clients are told.
func (e *Engine) Alone() bool { return e.alone.Load() }

// leadLocked begins to lead with the data and the stream that there are. REQUIRES: all stripes, e.mu.
func (e *Engine) leadLocked() {
	if e.deps.Strict == nil {
		return
	}
	s := &e.inSync
	s.told, s.done, s.caught, s.asked, s.short = e.Stream.Offset(), -1, 0, nil, 0
	e.countCopiesLocked()
	e.deps.Strict.Led(e.barrier)
	e.commitLocked()
}

// ackedLocked is what a member has acknowledged on its present connection, -1 when it has none. REQUIRES: e.mu.
func (e *Engine) ackedLocked(m Member) int64 {
	acked := int64(-1)
	for _, r := range e.replicas {
		if r.state == replicaOnline && r.member == m {
			acked = max(acked, r.ackOff)
		}
	}
	return acked
}

// commitLocked looks how far all members are. REQUIRES: e.mu.
func (e *Engine) commitLocked() {
	if e.deps.Strict == nil || e.inSync.need.Token == 0 || e.replica.Load() || !e.inSync.mayCommit() {
		return
	}
	s := &e.inSync
	all := e.Stream.Offset()
	for _, m := range s.need.Members {
		all = min(all, e.ackedLocked(m))
	}
	if all >= max(s.done, 0) { // also when it is the same: something may have been put for the append only file alone
		s.done = all
		e.deps.Strict.Committed(e.Stream.TotalAt(all))
	}
	if s.caught != e.caughtLocked() {
		e.deps.Strict.Changed()
	}
}

func (e *Engine) caughtLocked() (bits uint64) {
	s := &e.inSync
	for i, m := range s.need.Members {
		if e.ackedLocked(m) >= max(s.told, s.done) {
			bits |= 1 << i
		}
	}
	return bits
}

// InSync reports about the members of the Requirement with that token, a bit for each: who has all that any client may have been told,
// and who has kept a reply waiting for longer than AckTimeout. It is to be called several times within an AckTimeout.
func (e *Engine) InSync() (token uint64, caught, late uint64) {
	now := e.deps.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	s := &e.inSync
	s.caught = e.caughtLocked()
	s.asked = append(s.asked, asked{now, e.Stream.NeededOffset()})
	for len(s.asked) > 1 && now-s.asked[1].at > s.need.AckTimeout.Milliseconds() {
		s.asked = slices.Delete(s.asked, 0, 1)
	}
	if old := s.asked[0]; old.offset > s.done && now-old.at > s.need.AckTimeout.Milliseconds() {
		for i, m := range s.need.Members {
			if e.ackedLocked(m) < old.offset {
				late |= 1 << i
			}
		}
	}
	return s.need.Token, s.caught, late
}

// Lag is how many bytes of the stream some member of the set has yet to acknowledge, and how many members there are besides us.
func (e *Engine) Lag() (bytes int64, members int) {
	if e.replica.Load() {
		return 0, 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.Stream.Offset() - max(e.inSync.done, 0), len(e.inSync.need.Members)
}
