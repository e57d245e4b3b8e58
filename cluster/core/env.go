package core

import "github.com/sextantdb/sextant/bus"

// env is what every component of the machine reads: the configuration, the time of the current step and
// this node's identity. Only Machine changes it, except that any component may draw from rng and
// output.seeEpoch raises epoch.
type env struct {
	cfg   Config
	rules rules
	rng   rng
	now   Mono
	wall  int64
	// listeningSince is when this process began to act as the node. Silence before that time does not count.
	listeningSince Mono
	// wokenAt is the last step that followed a pause of T/2, or when T was lowered.
	wokenAt Mono

	identity
}

// identity says which node, and which process of that node, the machine is. See life.go.
type identity struct {
	self    bus.NodeID
	me      *peer // this node's entry in the membership table
	cluster bus.ClusterID
	boot    uint64 // number of starts; durable
	life    uint64 // names this process: boot in the high half, a random number in the low half
	inc     uint64 // incarnation of the data; durable
	epoch   uint64 // highest epoch seen

	newer     superseded
	probation probation
	// disowned is true once this process has learned that an older process ran at the same time.
	disowned bool
}

func (id *identity) member() bus.Member { return bus.NewMember(id.self, id.inc) }
func (id *identity) shard() bus.ShardID { return id.me.row.Shard }

// isOlder reports whether a newer process has taken this node's ID.
func (id *identity) isOlder() bool { return id.newer.life != 0 }

// dormant reports whether this process must not act as the node.
func (id *identity) dormant() bool { return id.isOlder() || id.probation.active }

// dormantReason explains dormant.
func (id *identity) dormantReason() string {
	if id.isOlder() {
		return olderReason
	}
	return probationReason
}

// nextRound returns a ballot round above after that no other process of this node uses.
func (id *identity) nextRound(after uint64) uint64 {
	return (max(after, id.boot<<32)>>16+1)<<16 | id.life&0xffff
}

// drawBootID draws the name of this process.
func (e *env) drawBootID() { e.life = e.boot<<32 | e.rng.next()>>32 }

// newIncarnation moves to an incarnation above both the current one and known.
func (e *env) newIncarnation(known uint64) { e.inc = e.rules.incarnationAfter(max(e.inc, known)) }

func clamp(v, lo, hi Mono) Mono { return min(max(v, lo), hi) }

// t is the node timeout, T.
func (e *env) t() Mono         { return e.cfg.NodeTimeout }
func (e *env) tickEvery() Mono { return clamp(e.t()/20, 10*Millisecond, 100*Millisecond) }
func (e *env) pingEvery() Mono { return clamp(e.t()/4, 20*Millisecond, Second) }

// retryEvery is how often an unanswered request to voters is repeated.
func (e *env) retryEvery() Mono { return clamp(e.t()/10, 10*Millisecond, 200*Millisecond) }

// earlyDeath is how long a voter must hear a node's new process, and no older one, before it treats the older process
// as dead and ends its lease. A live primary renews every T/5, so the voter would have heard it in that time. This
// keeps two processes with one node ID from both serving, unless the older one is also partitioned: it may then serve
// for the rest of its lease.
func (e *env) earlyDeath() Mono { return e.t() / 4 }

// leaseSpan is the least time on this node's clock that T on a voter's clock takes.
func (e *env) leaseSpan() Mono { return e.withDrift(e.t()) }

// withDrift is the least time on this node's clock that d on a voter's clock takes.
func (e *env) withDrift(d Mono) Mono {
	ppm := Mono(e.cfg.DriftPPM)
	return d / (1000000 + ppm) * (1000000 - ppm)
}

// ackTimeout is how long a replica may delay a reply in strict mode. The default is below T, so that a dead
// replica leaves the in-sync set before its primary could be replaced.
func (e *env) ackTimeout() Mono {
	if e.cfg.AckTimeout > 0 {
		return e.cfg.AckTimeout
	}
	return min(e.t()/4, Second/2)
}

// catchingUp reports whether it is too early to suspect a silent peer, because this process has just resumed from a
// pause, or T was just lowered and the last pings were sent at the longer interval.
func (e *env) catchingUp() bool { return e.wokenAt != 0 && e.now-e.wokenAt < e.t()/4 }
