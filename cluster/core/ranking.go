package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file turns the answers to a survey into the input of the rule in choice.go.

// maxLoadAttempts is how many consecutive starts a node has to load its files, before elections stop waiting for it.
const maxLoadAttempts = 3

// rank returns the copies of the shard of rec. Only answers to the survey since or later ones count as reported.
func (s *surveyor) rank(rec *bus.Rec, since uint64) *shardCopies {
	all := &shardCopies{rules: s.rules, rec: rec, strict: s.cfg.Strict, fenced: s.fenced(rec), overdue: true}
	last, leaseOver := s.lastRenewal(rec, since), s.leaseOver()
	all.floor, all.lastPrimary = last.floor, s.chosen.myRec().Primary.ID
	all.cache, all.needed = s.cacheClaim(rec, since)
	var stats []bus.Stat
	for _, p := range s.members.nodes {
		if p.row.Shard != s.shard() {
			continue
		}
		known, how := s.lastKnown(p, since)
		if x, listed := rec.HasID(p.row.ID); how == indirect && listed && known.Member.Inc > x.Inc {
			how = reported // a newer incarnation has acknowledged nothing as a member of rec, so an outdated position is safe
		}
		c := s.describe(p, rec, known, how, last)
		if p.row.ID == all.lastPrimary {
			s.applyReplicated(c, p)
		}
		if p.row.ID == rec.Primary.ID {
			all.overdue = s.now-max(p.leasedAt, s.listeningSince) >= s.t()
			s.applyExit(c, p, rec)
		}
		hindered := c.prospect != ready && known.Stat.Flags&bus.StatSlowDisk == 0 // a slow disk is reported only during each fsync
		if _, timed := s.freeAt[p.row.ID]; !timed || hindered || !leaseOver {
			s.freeAt[p.row.ID] = s.now
		}
		c.hadTurn = s.now-s.freeAt[p.row.ID] >= s.t()
		all.copies, stats = append(all.copies, c), append(stats, known.Stat)
	}
	// A node that joined through cluster-seeds got its role automatically, so it must have a copy before it may ignore
	// the copy's age.
	all.anyAge = !s.cfg.Strict && s.cfg.MaxDataAge == 0 && (!s.cfg.Seeded || !s.copies.copyOf(s.me).blank())
	all.newcomer = s.possibleNewcomer(rec)
	placeUnmarked(all, stats)
	return all
}

// possibleNewcomer returns a node that may be a replica of this shard although its row does not say so, or nil. A new replica can
// complete its sync before the primary has saved its row, and then holds the only other copy if the primary is alone in the
// in-sync set. Such a node has a short time to report its shard.
func (s *surveyor) possibleNewcomer(rec *bus.Rec) *rankedCopy {
	if rec.Copies() > 1 || s.now-s.quorumSince >= s.shortestWait() {
		return nil
	}
	for _, p := range s.members.nodes {
		ownsSlots := s.chosen.ownsSlots(p.row.Shard) && !s.chosen.replicaNode(p)
		couldReplicate := !ownsSlots && p.row.Flags&bus.RowWitness == 0
		unheard := p.pinging && p.statAt == 0 && !p.failed()
		if p.row.Shard != s.shard() && couldReplicate && (unheard || p.stat.Shard == s.shard()) {
			return &rankedCopy{member: s.members.incarnationOf(p), empty: true}
		}
	}
	return nil
}

// fenced reports whether the primary of rec is unable to commit once a quorum has promised a higher epoch. That is
// always so in async mode, where a commit needs the lease. Strict mode does not rely on clocks, so the primary must
// have been forgotten, have left the shard, or have taken a new incarnation.
func (s *surveyor) fenced(rec *bus.Rec) bool {
	p := s.members.find(rec.Primary.ID)
	return !s.cfg.Strict || p == nil || p.row.Shard != rec.Shard || max(p.row.Inc, s.members.incarnationOf(p).Inc) > rec.Primary.Inc
}

// lastKnown returns the best description of p's copy.
func (s *surveyor) lastKnown(p *peer, since uint64) (bus.Copy, evidence) {
	id := p.row.ID
	last := bus.Copy{Member: s.members.incarnationOf(p), Stat: s.copies.copyOf(p).stat}
	a, answered := s.answer(id, since)
	switch reachable := s.live.reportsCopy(p, s.shard()); {
	case p == s.me, reachable && since == 0:
		return last, reported
	case reachable && answered && a.copy.Member == last.Member:
		return a.copy, reported
	case reachable:
		return last, indirect
	}
	reports, _ := s.voterReports(since)
	for _, r := range slices.DeleteFunc(reports, func(r *bus.Report) bool { return r == nil }) {
		if i := slices.IndexFunc(r.Copies, func(c bus.Copy) bool { return c.Member.ID == id }); i >= 0 {
			return r.Copies[i], indirect
		}
	}
	return last, unknown
}

// describe interprets what is known about p's copy.
func (s *surveyor) describe(p *peer, rec *bus.Rec, known bus.Copy, how evidence, last lastRenewal) *rankedCopy {
	data, primary, async := dataCopy{p.row.ID, known.Stat}, p.row.ID == rec.Primary.ID, !s.cfg.Strict
	c := &rankedCopy{member: known.Member, empty: true, evidence: how}
	c.binding = async && known.Member == rec.Primary && data.is(bus.StatResumed) && s.rules.bindsCleanStop()
	if how == unknown {
		c.mayReturn = min(s.live.silent(p), s.now-s.quorumSince) < s.waitLimit(p, last)
		if c.binding {
			c.position = known.Stat.Position()
		}
		return c
	}
	c.position, c.empty, c.restored = known.Stat.Position(), data.is(bus.StatEmpty), primary && data.is(bus.StatRestored)
	c.prospect, c.recent = s.prospectOf(p, known, rec), known.Stat.Recent
	c.damaged, c.servable = data.is(bus.StatDamaged), !data.is(bus.StatDamaged|bus.StatLoading|bus.StatStuck) && !p.leaving()
	switch {
	case data.is(bus.StatLoading) && !s.rules.positionKnown(data), s.rules.protectsDamagedCopy(data) && known.Stat.Lost == 0 && !async:
		c.position, c.evidence, c.binding = bus.Position{}, unknown, false
	case s.rules.protectsDamagedCopy(data):
		c.position.Offset = known.Stat.Lost
		if async && primary && last.known {
			c.position = last.floor // async mode may lose the writes since the last renewal
		}
	case data.is(bus.StatResumed) && c.position.Offset < last.floor.Offset: // its disk was rolled back
	default:
		c.intact = s.copies.intact(rec, known) || !primary && s.couldJoin(p, data, rec, last)
	}
	return c
}

// startupGrace is the time for a node that starts together with the candidate to make itself known.
const startupGrace = 5 * Second

// waitLimit returns how long a candidate that is not complete (see shardCopies.complete) waits for the silent node p.
// The limit is 2 T, less the time for which the last primary served without p. The voters report that time, so a
// restarted candidate knows it too.
func (s *surveyor) waitLimit(p *peer, last lastRenewal) Mono {
	absent := last.servedWithout(p.row.ID)
	if absent >= s.t()/2 && last.floor.Offset > 0 && s.copies.data.stat().Position().Compare(last.floor) >= 0 {
		return 0 // this copy has every write from before p failed
	}
	return max(2*s.t()-absent, s.shortestWait())
}

func (s *surveyor) shortestWait() Mono { return min(2*s.t(), startupGrace) }

// couldJoin reports whether an async replica outside the in-sync set counts as intact: it was replicating, and lacks at
// most the writes since the last lease renewal. Async mode may lose those writes, unless they belong to a slot
// migration or a cross-shard transaction. The result is therefore false if slots have just moved, or if any node can
// coordinate such transactions.
func (s *surveyor) couldJoin(p *peer, data dataCopy, rec *bus.Rec, last lastRenewal) bool {
	primary, fedAt := s.members.find(rec.Primary.ID), p.replicatingAt
	if s.cfg.Strict || !last.known || last.slotsMoved || primary == nil || s.members.hasEndpoint() {
		return false
	}
	if p == s.me {
		fedAt = s.copies.data.fedAt
	}
	recent := !data.is(bus.StatDetached|bus.StatStale) && (s.cfg.MaxDataAge == 0 || primary.leasedAt-fedAt <= s.cfg.MaxDataAge)
	return recent && data.stat.Position().Compare(last.floor) >= 0 || last.empty && data.is(bus.StatEmpty)
}

func (s *surveyor) prospectOf(p *peer, known bus.Copy, rec *bus.Rec) prospect {
	data := dataCopy{p.row.ID, known.Stat}
	a, answered := s.answer(p.row.ID, 0)
	isolated := answered && a.Isolated || !answered && known.Member == rec.Primary // a running primary must show that it is not
	switch {
	case data.is(bus.StatDamaged), p.row.Flags&bus.RowNoFailover != 0 && p.row.ID != rec.Primary.ID,
		data.is(bus.StatStale) && !s.copies.primaryReturned(rec), p.unfinishedLoads > maxLoadAttempts:
		return never
	case data.is(bus.StatLoading | bus.StatStuck | bus.StatSlowDisk), p.leaving(), known.Stat.Yielded, isolated:
		return later
	}
	return ready
}

// applyReplicated raises the position of the last primary p to this node's, if p's current process wrote the stream that this node has.
// A primary of release 0.11.0 appends pings even without a lease, so its last report can be older than a replica's copy. The replica
// would then stand after each ping and lose the tie at the next report.
func (s *surveyor) applyReplicated(c *rankedCopy, p *peer) {
	own, running := s.copies.data.stat().Position(), firstMarker(s.chosen.myRec())
	running.Boot = p.boot >> 32
	if own.Marker == running && c.position.Marker == running {
		c.position.Offset = max(c.position.Offset, own.Offset)
	}
}

// applyExit takes the announced exit of the primary p as its report.
func (s *surveyor) applyExit(c *rankedCopy, p *peer, rec *bus.Rec) {
	exit := p.exit()
	if exit == nil || p.row.Inc != rec.Primary.Inc {
		return
	}
	c.prospect, c.exit = never, exit
	if s.cfg.Strict {
		return
	}
	*c = rankedCopy{member: rec.Primary, position: exit.Final, empty: true, evidence: reported, intact: true, exit: exit,
		binding: exit.Saved && s.rules.bindsCleanStop()}
	if own := s.copies.data; own.resumed && unchangedAfter(p.row.Unchanged, own.ledIn) {
		c.position = own.stat().Position() // this node handed over to p, which accepted no write
	}
}
