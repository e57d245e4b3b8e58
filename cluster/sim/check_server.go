package sim

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
)

// The violations of invariants 23 to 25.
const (
	writeWhileRelaying = "write admitted while the journal relays"
	replyBeforeLevel   = "reply before its level"
	readOnlyFromOwner  = "READONLY from the slot's primary"
)

// published checks invariant 23 for every state of the controller. A write without keys and a background write need
// no routing, so the state alone decides whether they run.
func (c *checker) published(p *proc, s shard.State) {
	switch {
	case !p.data.relaying:
	case s.Admission.Write() == shard.Admit:
		c.w.violated(writeWhileRelaying, "%s admits client writes in phase %s", p, s.Phase)
	case s.Leading:
		c.w.violated(writeWhileRelaying, "%s permits background writes in phase %s", p, s.Phase)
	}
}

// replyAudit checks invariant 24 for one process. It observes the replicas and the disk directly, and
// uses nothing that the commit tracker has computed. Positions are journal totals.
type replyAudit struct {
	p      *proc
	synced int64 // the end of the last fsync

	// Reset at the start of each term.
	inherited int64                // the end of the journal at that time
	written   []int64              // by key: the end of its last write
	appliedBy map[bus.Member]int64 // what each replica has applied or queued, whether or not the primary knows

	set core.InSync
	// At some time, every member of the set had applied readable. The set also had enough copies for writable.
	readable, writable int64
}

// level is what a reply reveals.
type level struct {
	total int64 // the last write of the key, or the start of the term
	local int64 // the last write of the key in this term
	write bool
}

func newReplyAudit(p *proc) replyAudit {
	return replyAudit{p: p, written: make([]int64, len(p.data.kv)), readable: -1, writable: -1}
}

func (a *replyAudit) beginTerm() {
	a.inherited, a.appliedBy, a.readable, a.writable = a.p.data.End(), map[bus.Member]int64{}, -1, -1
	clear(a.written)
}

func (a *replyAudit) wrote(key int) { a.written[key] = a.p.data.End() }

func (a *replyAudit) applied(m bus.Member, offset int64) {
	if !a.p.data.relaying {
		a.appliedBy[m] = max(a.appliedBy[m], a.p.data.TotalAt(offset))
	}
}

func (a *replyAudit) require(set core.InSync) {
	a.settle()
	a.set = set
}

// settle credits what the current set has applied.
func (a *replyAudit) settle() {
	if a.p.data.relaying || a.set.Tok == 0 {
		return
	}
	all := a.p.data.End()
	for _, m := range a.set.Members {
		applied, ok := a.appliedBy[m]
		if !ok {
			return
		}
		all = min(all, applied)
	}
	a.readable = max(a.readable, all)
	if a.set.Sure+1 >= a.p.w.p.MinCopies {
		a.writable = max(a.writable, all)
	}
}

func (a *replyAudit) levelOf(q request) level {
	return level{total: max(a.written[q.key], a.inherited), local: a.written[q.key], write: q.write}
}

// sent checks a reply as it leaves.
func (a *replyAudit) sent(l level, strict bool) {
	w := a.p.w
	if w.p.FsyncAlways && a.synced < l.local {
		w.violated(replyBeforeLevel, "%s reveals its journal up to %d, and has synced %d", a.p, l.local, a.synced)
	}
	if !strict {
		return
	}
	a.settle()
	safe := a.readable
	if l.write {
		safe = a.writable
	}
	if safe < l.total {
		w.violated(replyBeforeLevel, "%s reveals its journal up to %d, and enough in-sync replicas have applied %d", a.p, l.total, safe)
	}
}
