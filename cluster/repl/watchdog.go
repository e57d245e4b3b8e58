package repl

import "github.com/sextantdb/sextant/cluster/shard/progress"

// reconnectIfStarved ends a connection that delivers nothing although the primary has more. Only the engine's cron calls it.
func (l *link) reconnectIfStarved(now int64) {
	e := l.e
	if e.deps.PrimaryOffset == nil {
		return
	}
	announced, timeout := e.deps.PrimaryOffset()
	interrupt, own := l.interrupt.Load(), e.Stream.Offset()
	sample := progress.LinkSample{Starved: interrupt != nil && announced > own, Received: e.Counters.InputBytes.Load(), Offset: own}
	if l.watchdog.Expired(sample, now, timeout.Milliseconds()) {
		e.warn(EvLinkError, "The primary is %d bytes ahead, but nothing has arrived for at least %v. Reconnecting.", announced-own, timeout)
		(*interrupt)()
	}
}

// dropReplacedLocked ends the earlier connections of a replica that has identified itself on r. The primary may not have seen them
// close, and would count the replica twice and wait for both at a shutdown. REQUIRES: e.mu.
func (e *primarySide) dropReplacedLocked(r *Replica) {
	for _, old := range e.replicas { // dropLocked does not modify this slice
		if old.id < r.id && old.member == r.member && old.member.Node != "" && old.name() == r.name() {
			e.emit(EvReplicaDropped, "Closing the previous connection of replica %s, which has reconnected", r.name())
			e.dropLocked(old)
		}
	}
}
