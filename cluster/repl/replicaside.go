package repl

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/store/rdb"
)

// downstream is the part of primarySide that a replica uses to forward the stream to its own replicas, or to disconnect
// them.
type downstream interface {
	Ship()
	dropAll(why string)
}

// replicaSide owns the replication link to this node's primary, and tracks the position of the replicated data. It has
// no access to the Engine, so it never changes the role.
type replicaSide struct {
	*env
	downstream downstream // immutable
	handover   *handover  // immutable

	member    atomic.Pointer[Member] // who the primary must be; nil: any node
	unapplied atomic.Int64           // bytes of the primary's stream read while a pause keeps them from being applied
	intake    intake                 // has its own lock

	mu sync.Mutex
	// Guarded by mu.
	started, closed bool
	link            *link // nil on a primary, and between Resume and the first Follow
	promise         promise
	suspensions     int           // calls of suspend that reconnect has not undone
	unsuspended     chan struct{} // closed when suspensions returns to 0; nil before the first
}

// promise is a pending role change from a REPLICAOF inside EXEC. It takes effect after EXEC has unlocked the stripes.
// Commands report the new role at once, because later commands of the transaction may ask for it. Other clients see
// EXEC as one atomic step.
type promise struct {
	made  bool
	wrote bool  // the transaction wrote after NO ONE, which the replicas are not sent
	link  *link // a placeholder for status replies, which never connects; nil for NO ONE
}

// upstream is the address of a former primary. The zero value stands for none.
type upstream struct {
	hosts []string
	port  int
}

// currentLink returns nil if there is no link.
func (e *replicaSide) currentLink() *link {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.link
}

// reportedLink returns the link that commands report, or nil if they report a primary.
func (e *replicaSide) reportedLink() *link {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.promise.made:
		return e.promise.link
	case e.link == nil && e.replica.Load():
		return newLinkIn(e, "", 0, progress.Link{}) // resumed as a replica; the primary is not known yet
	}
	return e.link
}

// successorLocked returns a link that is to replace the current one. REQUIRES: e.mu.
func (e *replicaSide) successorLocked(host string, port int) *link {
	if e.link == nil {
		return newLink(e, host, port)
	}
	return newLinkIn(e, host, port, e.link.status().Successor(e.deps.Now()))
}

func (e *replicaSide) promiseToFollow(host string, port int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.promise = promise{made: true, link: e.successorLocked(host, port)}
}

func (e *replicaSide) promiseToLead() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.promise = promise{made: true}
}

// wroteBehind notes whether EXEC wrote between REPLICAOF NO ONE and its end. The node was then a primary to its client, but still
// a replica to its own replicas.
func (e *replicaSide) wroteBehind(wrote bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.promise.wrote = wrote && e.promise.made && e.promise.link == nil
}

func (e *replicaSide) start() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.started = true
	if l := e.link; l != nil {
		e.spawn(func() { l.run(nil) })
	}
}

// close stops the link and permits no other.
func (e *replicaSide) close() {
	e.mu.Lock()
	e.closed = true
	l := e.link
	e.mu.Unlock()
	if l != nil {
		l.stop()
	}
}

// beginFollow clears the pending role change, and stops the link without waiting for it. It returns whether there was a
// link, whether start has run, and the position that Engine.Resume was given as a primary. REQUIRES: Engine.roleMu.
func (e *replicaSide) beginFollow() (linked, started bool, resumed *rdb.Replication) {
	e.mu.Lock()
	old, started, resumed := e.link, e.started, e.data.beginFollow()
	e.promise = promise{}
	e.mu.Unlock()
	if old != nil {
		old.stop()
	}
	return old != nil, started, resumed
}

// follow replaces the link, which beginFollow has stopped. It reports false after close. REQUIRES: Engine.roleMu.
func (e *replicaSide) follow(host string, port int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return false
	}
	old, l := e.link, e.successorLocked(host, port)
	e.link = l
	switch {
	case !e.started:
	case old == nil:
		// A former primary's data matches the end of its own journal, so it may ask for a partial sync. The new primary
		// grants that only if it knows the replication ID, as a former replica of this node does.
		e.data.matchJournal()
		e.spawn(func() { l.run(nil) })
	default:
		e.spawn(func() { l.run(old.done) })
	}
	return true
}

// beginPromotion clears the pending role change, and returns once the link has applied all that it has acknowledged, and applies
// nothing more. wrote is promise.wrote.
// REQUIRES: Engine.roleMu.
func (e *replicaSide) beginPromotion() (wrote bool) {
	e.mu.Lock()
	wrote, l, started := e.promise.wrote, e.link, e.started
	e.promise = promise{}
	e.mu.Unlock()
	if l != nil {
		l.stop()
		if started {
			<-l.done
		}
	}
	e.endPromise() // the link has kept it, unless a command has failed
	return wrote
}

// endPromotion forgets the link, and calls lead before any reader can see that. REQUIRES: Engine.roleMu and all stripes.
func (e *replicaSide) endPromotion(lead func(former upstream)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var former upstream
	if l := e.link; l != nil {
		former = upstream{[]string{l.host, *cmp.Or(l.remoteIP.Load(), &l.host)}, l.port}
	}
	e.link = nil
	lead(former)
	e.data.endPromotion()
}

// suspend stops the link, so that nothing more is applied or acknowledged. The link of a later change of role does not connect
// either. It returns the stopped link, or nil if none was running. REQUIRES: Engine.roleMu.
func (e *replicaSide) suspend() *link {
	e.mu.Lock()
	e.suspensions++
	if e.suspensions == 1 {
		e.unsuspended = make(chan struct{})
	}
	l, started := e.link, e.started
	e.mu.Unlock()
	if l == nil || !started {
		return nil
	}
	l.stop()
	<-l.done
	return l
}

// reconnect undoes suspend. It replaces the stopped link, unless the role has changed since. REQUIRES: Engine.roleMu.
func (e *replicaSide) reconnect(suspended *link) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.suspensions--
	if e.suspensions == 0 {
		close(e.unsuspended)
	}
	if suspended != nil && e.link == suspended && !e.closed {
		next := e.successorLocked(suspended.host, suspended.port)
		e.link = next
		e.spawn(func() { next.run(nil) })
	}
}

// awaitUnsuspended returns when a link may connect, or when stopped is closed.
func (e *replicaSide) awaitUnsuspended(stopped <-chan struct{}) {
	e.mu.Lock()
	unsuspended := e.unsuspended
	e.mu.Unlock()
	if unsuspended != nil {
		select {
		case <-unsuspended:
		case <-stopped:
		}
	}
}

// isCurrent reports whether the node has a link and has caught up with its primary.
func (e *replicaSide) isCurrent() bool {
	l := e.currentLink()
	return l != nil && l.status().Phase() == progress.Current
}

// maySync reports whether the node can serve a new replica: it is a primary, or a current replica that keeps its data.
func (e *replicaSide) maySync() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.replica.Load() || e.link != nil && e.link.status().Phase() == progress.Current && !e.awaitsRepair()
}

// describe fills in the position and the link.
func (e *replicaSide) describe(st *Status) {
	st.Promised = e.promised() // before the offset, which has reached it when it ends
	e.mu.Lock()
	defer e.mu.Unlock()
	st.History, st.Offset, st.Marker = e.Stream.Position() // before the link, so that a discarded position comes with Loading
	st.Offset, st.Diverged, st.Reverted = e.verifiedOffset(st.Offset), e.data.get().diverged != nil, e.data.get().reverted
	if e.link != nil {
		s := e.link.status()
		st.LinkUp, st.Syncing, st.CatchingUp = s.Phase() >= progress.CatchingUp, s.Phase() == progress.Syncing, s.Behind()
		st.Loading, st.Beside = s.Load == progress.LoadBlocking, s.Load == progress.LoadBeside
		st.Handshaking = s.Step == progress.Greeting
		st.Synced = s.HasCopy() && !st.Diverged
	}
}
