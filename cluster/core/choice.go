package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file decides whether a candidate may become the primary, or must wait for a node that may have better data. The
// winner's data replaces all other copies, so any write that it lacks is lost. The decision has two parts:
//
//   - Safety (missing). A candidate must reach the files that the last primary saved at a clean stop in async mode, or
//     that an operator restored there. Beyond that, it is safe if it is intact or reaches an intact copy. Any other
//     candidate must reach every copy that may hold writes which the shard has to keep. No timeout ends this wait.
//   - Preference (givesWay and awaited). A candidate that is safe still lets a better one try first.
//
// The decision depends only on one shardCopies value, which ranking.go assembles. "Choosing a copy" in
// docs/internals/cluster-protocol.md lists the cases for each consistency mode.

// evidence is how a candidate knows the position of a copy.
type evidence uint8

const (
	unknown  evidence = iota // the node is silent, or does not know its position
	indirect                 // relayed or possibly outdated: a reason to wait, but no proof of safety
	reported
)

// prospect says whether a node could win an election.
type prospect uint8

const (
	never prospect = iota // it is silent, damaged or must not fail over
	later                 // it is loading, stalled, stopping or cut off from the voters
	ready
)

// rankedCopy is what a candidate knows about one node's copy.
type rankedCopy struct {
	member   bus.Member
	position bus.Position
	evidence evidence
	prospect prospect

	empty    bool // it holds no keys
	restored bool // an operator has replaced its files
	intact   bool // it has lost nothing that its node acknowledged
	binding  bool // it is what an async primary saved at a clean stop, so the winner must reach it
	recent   bool // see bus.Stat.Recent

	mayReturn bool // the node is silent, but for less time than surveyor.waitLimit
	hadTurn   bool // the node could have won for T, and has not

	// These fields explain a wait to the operator; see wait.go. givesUp also reads exit.
	damaged, servable bool
	exit              *bus.Exit
}

// compare orders copies from worst to best: restored files rank highest, and then the position decides. At offset 0,
// which files without a position report, a copy with keys ranks above an empty one.
func (c *rankedCopy) compare(o *rankedCopy) int {
	unpositionedKeys := func(c *rankedCopy) int { return b2i(!c.empty && c.position.Offset == 0) }
	return cmp.Or(b2i(c.restored)-b2i(o.restored), c.position.Compare(o.position), unpositionedKeys(c)-unpositionedKeys(o))
}

// reaches reports whether c provably holds everything that o holds.
func (c *rankedCopy) reaches(o *rankedCopy) bool { return o.evidence == reported && c.compare(o) >= 0 }

// shardCopies is the input of the rule.
type shardCopies struct {
	rules  rules
	rec    *bus.Rec      // the record that the election builds on
	copies []*rankedCopy // one for each node of the shard; a forgotten node has none
	strict bool
	floor  bus.Position // after the last committed write that the voters know of

	// newcomer is a node outside copies that may have joined the shard, or nil; see surveyor.possibleNewcomer.
	newcomer *rankedCopy

	// lastPrimary is the primary of the last record that is known to be chosen. rec may be a proposal that only some
	// candidates count, and two candidates that broke a tie by it could each give way to the other.
	lastPrimary bus.NodeID

	// fenced is true if the primary of rec could commit nothing after the reports were made.
	fenced bool
	// anyAge is true in async mode with cluster-replica-validity-factor 0, which prefers any copy to an outage.
	anyAge bool
	// overdue is true once the primary of rec has been out of service for T.
	overdue bool
	// cache and needed are what the primary of rec last told the voters; see bus.Stat.Cache.
	cache  bool
	needed bus.Position
}

func (s *shardCopies) find(id bus.NodeID) *rankedCopy {
	if i := slices.IndexFunc(s.copies, func(c *rankedCopy) bool { return c.member.ID == id }); i >= 0 {
		return s.copies[i]
	}
	return nil
}

// awaited returns the copy that the candidate c must wait for, or nil if c may win.
func (s *shardCopies) awaited(c *rankedCopy) *rankedCopy {
	var best *rankedCopy
	for _, o := range s.copies {
		if o != c && s.rules.givesWay() && s.givesWay(c, o) && (best == nil || s.precedence(o, best) > 0) {
			best = o
		}
	}
	if first := cmp.Or(best, s.missing(c)); first != nil || s.complete(c) {
		return first
	}
	for _, o := range s.copies {
		if o.mayReturn && !s.givesUp(c, o) || c.empty && !o.empty && o.compare(c) > 0 {
			return o
		}
	}
	return s.newcomer
}

// complete reports whether c is intact or reaches an intact copy.
func (s *shardCopies) complete(c *rankedCopy) bool {
	return c.intact || s.fenced && slices.ContainsFunc(s.copies, func(o *rankedCopy) bool { return o.intact && c.reaches(o) })
}

// givesUp reports whether the candidate c may skip the wait for o, because o is a failed async primary that declared
// itself a cache (cache.go). Waiting would save no data, unless o is only partitioned. c must reach s.needed and a
// recent copy, which may be its own.
func (s *shardCopies) givesUp(c, o *rankedCopy) bool {
	failed := o.evidence == unknown || o.exit != nil && !o.exit.Saved
	if s.strict || !s.cache || o.member.ID != s.rec.Primary.ID || !failed || c.position.Compare(s.needed) < 0 {
		return false
	}
	return c.recent || slices.ContainsFunc(s.copies, func(r *rankedCopy) bool { return r.recent && c.reaches(r) })
}

// missing is the safety condition, and depends on no timeout. It returns nil if electing c is safe. Otherwise it
// returns a copy that may hold writes which c lacks and the shard must keep. Among several, it prefers one whose
// position is not proven, and then the highest.
func (s *shardCopies) missing(c *rankedCopy) *rankedCopy {
	primary := s.find(s.rec.Primary.ID)
	switch {
	case primary != nil && (primary.binding || primary.restored) && c.compare(primary) < 0:
		return primary
	case s.complete(c):
		return nil
	case !s.fenced:
		return primary
	}
	var needed []bus.NodeID
	if c.position.Marker.Compare(firstMarker(s.rec)) < 0 {
		needed = slices.Clone(s.rules.keepers(s.rec))
	}
	switch {
	case s.anyAge:
	case s.strict && s.floor.Offset > 0 && c.position.Compare(s.floor) < 0: // c lacks committed writes, which a former member may have
		for _, o := range s.copies {
			needed = append(needed, o.member.ID)
		}
	case primary != nil && !s.rules.awaitsSilentMembers(s.strict):
		needed = append(needed, primary.member.ID)
	default:
		for _, x := range s.rec.ISR {
			if !s.rec.Replaces(c.position, x.ID) {
				needed = append(needed, x.ID)
			}
		}
	}
	var lacked *rankedCopy
	for _, id := range needed {
		switch o := s.find(id); {
		case o == nil || c.reaches(o) || s.givesUp(c, o):
		case o.evidence != reported:
			return o
		case lacked == nil || o.compare(lacked) > 0:
			lacked = o
		}
	}
	return lacked
}

// givesWay reports whether the candidate c lets o stand first. The wait has no time limit only if c is not complete and
// o may hold more, because c could then lose any amount of data.
func (s *shardCopies) givesWay(c, o *rankedCopy) bool {
	higher := o.evidence == unknown || o.compare(c) > 0
	switch {
	case o.prospect == never, o.evidence != unknown && s.missing(o) != nil:
		return false
	case higher && !s.complete(c):
		return true
	case o.prospect == later:
		return higher && !s.overdue
	}
	return s.precedence(o, c) > 0 && !o.hadTurn
}

// precedence extends the order of copies to their nodes: among equals an intact one, then the last primary, then the lowest ID.
func (s *shardCopies) precedence(a, b *rankedCopy) int {
	last := s.lastPrimary
	return cmp.Or(a.compare(b), b2i(a.intact)-b2i(b.intact), b2i(a.member.ID == last)-b2i(b.member.ID == last), b.member.ID.Compare(a.member.ID))
}

// nextSet returns the in-sync set under the winner c: itself, and the intact replicas that hold no more than it does.
func (s *shardCopies) nextSet(c *rankedCopy) (set []bus.Member) {
	for _, o := range s.copies {
		if o == c || o.intact && s.rec.Has(o.member) && o.member != s.rec.Primary && c.reaches(o) {
			set = append(set, o.member)
		}
	}
	return set
}

// firstMarker is below every marker that the primary of rec appends, and above all earlier ones.
func firstMarker(rec *bus.Rec) bus.Marker {
	return bus.Marker{Era: Era(rec.VoterVer), Epoch: rec.Epoch}
}
