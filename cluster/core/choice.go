package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file is the rule by which a shard chooses the copy that it serves next. It is a function of one shardCopies value,
// which ranking.go assembles. See "Choosing a copy" in docs/internals/cluster-protocol.md.

// evidence is how a candidate knows the position of a copy.
type evidence uint8

const (
	unknown  evidence = iota // the node is silent, or cannot tell
	indirect                 // relayed or possibly outdated: enough to give way, but no proof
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

	mayReturn bool // the node is silent, but not yet for surveyor.patience
	hadTurn   bool // the node has been free to win for surveyor.turn

	// These only explain a wait.
	damaged, servable bool
	exit              *bus.Exit
}

// compare is the order of copies. Keys decide only between files that have no position.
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
	return nil
}

// complete reports whether c is intact or reaches an intact copy.
func (s *shardCopies) complete(c *rankedCopy) bool {
	return c.intact || s.fenced && slices.ContainsFunc(s.copies, func(o *rankedCopy) bool { return o.intact && c.reaches(o) })
}

// givesUp reports whether o is a failed primary without files, which the candidate c need not wait for. Waiting would save
// nothing, unless that node is only cut off.
func (s *shardCopies) givesUp(c, o *rankedCopy) bool {
	failed := o.evidence == unknown || o.exit != nil && !o.exit.Saved
	if s.strict || !s.cache || o.member.ID != s.rec.Primary.ID || !failed || c.position.Compare(s.needed) < 0 {
		return false
	}
	return c.recent || slices.ContainsFunc(s.copies, func(r *rankedCopy) bool { return r.recent && c.reaches(r) })
}

// missing is the safety condition, and depends on no timeout. It returns a copy that may hold writes which c lacks and the
// shard must not give up, or nil. Of several, it returns one that the others lack too.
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
			needed = append(needed, x.ID)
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

// givesWay is the preference: it reports whether c lets o stand first. Only a candidate that would lose data of unknown
// extent waits without a limit.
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
	last := s.rec.Primary.ID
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
