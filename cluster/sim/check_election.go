package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// This file says which writes an election may give up (invariant 20). It states the contract of "Choosing a copy" in
// docs/internals/cluster-protocol.md in terms of the writes that each copy holds.

// candidacy is the checker's record of a node's last round.
type candidacy struct {
	epoch  uint64
	reason bus.VoteReason
	judged bool
}

// slotMove is the last change of a shard's slots.
type slotMove struct {
	at    core.Mono
	slots []uint16 // since then
}

// loss is an election whose winner lacks a write.
type loss struct {
	*checker
	winner *proc
	base   *bus.Rec // the record that it may have built on
	write  *write   // the oldest such write; a copy without it has no later one
}

// judge runs when p proposes itself as the primary, because from then on the proposal can be chosen without p.
func (c *checker) judge(p *proc, rec *bus.Rec) {
	round, bases := &p.round, c.bases(rec.Shard, rec.Epoch)
	if round.judged || round.epoch != rec.Epoch || c.void(rec.VoterVer) || c.newest[rec.Shard].Epoch >= rec.Epoch || len(bases) == 0 {
		return
	}
	round.judged, p.claimedAt = true, c.w.now
	if x := firstOwed(p.data.lacks(c.last[rec.Shard])); x != nil {
		objection, name := "", staleCopyWon
		for i := range bases {
			l := loss{c, p, &bases[i], x}
			if l.cannotOrderUnmarkedFiles() {
				name = unmarkedFiles
			}
			objection = l.objection()
			if objection == "" {
				break
			}
		}
		if objection != "" {
			c.w.violated(name, "%s claims epoch %d (%s) without %s, %s", p, rec.Epoch, round.reason, x, objection)
		}
	}
	c.w.counts.ColdStarts += uint64(b2i(round.reason == bus.VoteCold))
	c.giveUp(rec.Shard, &p.data)
}

// takeoverProposed reports whether a node without a value has proposed to replace p by TAKEOVER. Until that is decided, p can still
// commit and answer requests that it ran under its lease.
func (c *checker) takeoverProposed(shard bus.ShardID, p *proc, key int, val uint64) bool {
	return slices.ContainsFunc(c.raised[shard], func(r bus.Rec) bool {
		q := c.w.byID(r.Primary.ID)
		return r.Forced && q != nil && q != p && q.round == candidacy{r.Epoch, bus.VoteTakeover, true} && q.data.kv[key] < val
	})
}

// objection returns why the write must survive, or "".
func (l loss) objection() string {
	why, strict := l.winner.round.reason, l.winner.electsStrictly()
	if why == bus.VoteTakeover || why == bus.VoteForce && !strict {
		return ""
	}
	if l.write.committed && l.intact(l.winner, l.base) {
		return "although it is in the in-sync set"
	}
	acknowledgedAsync := !l.w.p.Strict && !l.write.committed
	unreplicated := (!strict || acknowledgedAsync) && slices.ContainsFunc(l.w.procs, l.lagged)
	for _, q := range l.w.replicasOf(l.winner) {
		if !l.survives(q) || l.unordered(q) {
			continue
		}
		var role string
		switch primary := q.id == l.base.Primary.ID; {
		case primary && why == bus.VoteHandover:
			role = "has handed over"
		case primary && !q.up && slices.Contains(q.sawExit, l.winner.srv):
			role = "saved it at a clean stop"
		case unreplicated && l.couldWin(q) && (primary || !q.stopping()):
			role = "could win instead"
		case unreplicated, primary && l.givesUpCache(q):
		case !strict && q.data.empty() && l.winner.data.empty(): // all keys have moved to other shards since the write
		case l.needed(q):
			role = "must be awaited"
		case !l.silent(q):
			role = "has not been silent for 2 T"
		}
		if role != "" {
			return "but " + q.String() + " holds it and " + role
		}
	}
	return ""
}

// unordered reports whether nothing shows that q's copy is newer than the winner's, in a cold start after an upgrade from 0.3.0:
// neither has a marker, and neither names the other's replication ID. A loading node knows only the one ID of its files. The files
// of members are ordered by offset.
func (l loss) unordered(q *proc) bool {
	a, b := &l.winner.data, &q.data
	if _, member := l.base.HasID(q.id); member && b.offset > a.offset {
		return false
	}
	related := a.replid == b.replid || a.replid == b.replid2 && q.up && q.srv.loaded || a.replid2 == b.replid
	return l.w.p.upgrading && l.winner.round.reason == bus.VoteCold && a.isUnmarked() && b.isUnmarked() && !related
}

// givesUpCache reports whether the winner may take over from the async primary q, because q keeps no files and cannot serve.
// The write must be newer than the shard's last move of slots or key groups, absent from any snapshot that q has had time to
// announce, and after the position of a replica.
func (l loss) givesUpCache(q *proc) bool {
	shard := l.base.Shard
	announced := q.servedAt > q.files.cut+q.cfg.NodeTimeout+sampleEvery // it has served under a lease that it requested after the save
	if announced && q.files.snapshot.holds(l.write) || l.write.at < max(l.moved[shard].at, l.regrouped[shard]) {
		return false
	}
	return !l.winner.electsStrictly() && q.isCache() && !l.couldWin(q) && l.winner.data.marker.Shard == shard &&
		slices.ContainsFunc(l.w.procs, func(r *proc) bool { return r != q && l.endsBeforeWrite(r) })
}

// endsBeforeWrite reports whether r is a recent replica whose position in the failed primary's history precedes the write. A deposed
// primary has no position in that history until it has replicated.
func (l loss) endsBeforeWrite(r *proc) bool {
	p := &l.w.p
	if r.insp.Shard != l.base.Shard || r.followedLife != r.life || r.data.holds(l.write) {
		return false
	}
	return p.MaxDataAge == 0 || !l.w.operated || l.w.now-max(r.fedAt, r.grew) <= p.MaxDataAge+2*p.T
}

// survives reports whether q has the write in a usable copy, and the operator has not given q up.
func (l loss) survives(q *proc) bool {
	_, known := l.winner.m.View().Find(q.id)
	return known && !q.clone && q.id != l.winner.id && !q.data.damaged && q.data.holds(l.write)
}

// intact reports whether q is a member of the set of rec that has lost nothing since it joined.
func (c *checker) intact(q *proc, rec *bus.Rec) bool {
	x := bus.NewMember(q.id, q.insp.Inc)
	return rec.Has(x) && c.holder(x) == q && (q.cfg.Strict || x == rec.Primary || q.syncedLife == q.life)
}

// lagged reports whether q is an async replica that may take over although the write had not reached it.
func (l loss) lagged(q *proc) bool {
	p := &l.w.p
	if q.insp.Shard != l.base.Shard || q != l.winner && q.data.holds(l.write) && l.w.now-q.grew > p.T || !q.up && l.w.now-q.touched > p.T {
		return false
	}
	lag := l.last[l.base.Shard].at - l.write.at
	if l.intact(q, l.base) { // random faults can delay its removal for any time
		return !l.write.committed && (!l.w.operated || p.MaxDataAge == 0 || lag <= p.MaxDataAge+p.ReplTimeout+p.T)
	}
	// Without an endpoint, a replica outside the set may lack the writes since the last renewal of the lease.
	return !p.Units && q.id != l.base.Primary.ID && lag <= p.T+sampleEvery && (q.syncedLife == q.life || l.write.prev == nil)
}

// couldWin reports whether q has been ready to serve, with nothing in the way of its election.
func (l loss) couldWin(q *proc) bool {
	w, d := l.w, 2*l.w.p.T
	if w.operated && !q.hostDied {
		d = w.p.T / 4
	}
	return w.p.quiet() && l.calm(q, d) && l.calm(l.winner, d) && l.calmVoters(l.winner, d) && w.now-max(q.grew, w.partitioned) > w.p.T/5
}

// stopping reports whether p has begun to shut down, after which it does not stand for election.
func (p *proc) stopping() bool { return p.view != nil && p.view.Nodes[p.view.Me].Leaving }

// silent reports whether the winner has waited 2 T for q.
func (l loss) silent(q *proc) bool {
	p := l.winner
	return l.w.now-max(p.started, p.heard[q.id]) >= 2*p.cfg.NodeTimeout*98/100 && !l.couldWin(q) // clocks drift
}

// needed reports whether a shard without an intact copy waits for q without a limit.
func (l loss) needed(q *proc) bool {
	member := slices.ContainsFunc(l.base.ISR, func(x bus.Member) bool { return x.ID == q.id })
	switch p, strict := &l.w.p, l.winner.electsStrictly(); {
	case l.winner.data.marker.Marker.Epoch < q.keepsFor: // with the successor's marker, the winner has all that q handed over
		return true
	case strict && l.base.IsAbsent(q.id) && l.write.fewerCopies: // as for a replica that is joining the set
		return l.write.offset <= l.base.Absent.Floor.Offset
	case strict:
		return member
	default:
		return p.MaxDataAge > 0 && q.id == l.base.Primary.ID
	}
}

// sampled releases the primaries that have handed over, once a successor has saved.
func (c *checker) sampled(p *proc) {
	if c.light || !p.srv.state.Leading || p.srv.unsaved() {
		return
	}
	for _, q := range c.w.procs {
		if q.keepsFor != 0 && q.insp.Shard == p.insp.Shard && q.keepsFor <= p.insp.Rec.Epoch {
			q.keepsFor = 0
		}
	}
}

// exiting notes the processes that must learn of p's clean stop.
func (c *checker) exiting(p *proc) {
	for _, q := range c.w.replicasOf(p) {
		if c.w.p.quiet() && p.srv.state.Leading && c.calm(q, c.w.p.T) && c.calm(p, c.w.p.T) {
			p.sawExit = append(p.sawExit, q.srv)
		}
	}
}

// received notes a sign of life, a proposal, and the floor that a primary tells a voter.
func (c *checker) received(p *proc, in *core.Input) {
	if accept, ok := in.Msg.Body.(*bus.Accept); ok {
		c.cloned.asked(p, &accept.Rec)
	}
	if req, ok := in.Msg.Body.(*bus.LeaseReq); ok {
		if req.Floor > 0 {
			c.floors[req.Shard] = bus.Position{Marker: req.Stat.Marker, Offset: req.Floor}
		}
		if req.Stat.Marker.Compare(c.renewals[req.Shard]) > 0 {
			c.renewals[req.Shard] = req.Stat.Marker
		}
	}
	if ping, ok := in.Msg.Body.(*bus.Ping); ok && ping.Stat.Shard == p.insp.Shard && ping.Stat.Flags&bus.StatStuck == 0 {
		p.heard[in.From] = c.w.now
	}
}
