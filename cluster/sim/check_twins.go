package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// cloneRecords follows the decided records after a node was cloned. The checker owns it.
type cloneRecords struct {
	holders map[recKey][]*proc // the processes that have saved each record
	unaware []proposalAt       // the proposals that reached a process before it had saved a record in their place
	excused []bus.Rec
	votes   map[*proc]*ballotBox // behind each process's last proposal of itself
	met     []*twinMeeting
}

// twinMeeting is a connection that p made with twin while it could not reach the other twin. Its effect outlasts the partition, because
// p then refuses the other twin as an older process.
type twinMeeting struct {
	p, twin *proc
	later   []recKey // the records that the other twin has saved since, within p's reach; the meeting did not hide them
}

// cutOff reports whether p cannot reach the other twin, which is running.
func (m *twinMeeting) cutOff() bool {
	other, net := m.twin.twin, &m.p.w.net
	return other != nil && other.up && (!net.passes(m.p, other) || !net.passes(other, m.p))
}

// proposalAt is a proposed primary and epoch, and the process that received them.
type proposalAt struct {
	voter   *proc
	primary bus.Member
	epoch   uint64
}

// excuses reports whether k may have a second record. Other nodes learn that record once the partition heals.
func (c *cloneRecords) excuses(p *proc, k recKey, first, second *bus.Rec) bool {
	if c.hiddenFromTwin(p, k, first, second) {
		c.excused = append(c.excused, *second)
	}
	return slices.ContainsFunc(c.excused, func(r bus.Rec) bool { return recKey{r.Shard, r.Epoch, r.Seq} == k && sameRec(&r, second) })
}

func (c *cloneRecords) note(p *proc, k recKey) {
	if !p.w.doubled || slices.Contains(c.holders[k], p) {
		return
	}
	c.holders[k] = append(c.holders[k], p)
	for _, m := range c.met {
		if m.twin != p && m.twin.id == p.id && !m.cutOff() {
			m.later = append(m.later, k)
		}
	}
}

// asked notes that p has received a proposal.
func (c *cloneRecords) asked(p *proc, r *bus.Rec) {
	if p.w.doubled && r.Seq == 0 && !slices.Contains(c.holders[recKey{r.Shard, r.Epoch, r.Seq}], p) {
		c.unaware = append(c.unaware, proposalAt{p, r.Primary, r.Epoch})
	}
}

// hiddenFromTwin reports whether p and its twin have each elected themselves with their node's vote, p lacks the first record, and no
// node that p reaches had it before p's proposal. Each side of the partition then has a quorum, and no node can tell.
func (c *cloneRecords) hiddenFromTwin(p *proc, k recKey, first, second *bus.Rec) bool {
	reaches := func(q *proc) bool { return q == p || q != p.twin && p.w.net.reach(p, q) }
	cutOff := func(q *proc) bool { return q != p.twin && !reaches(q) }
	knew := func(q *proc) bool {
		return q == p || reaches(q) && !slices.Contains(c.unaware, proposalAt{q, second.Primary, second.Epoch})
	}
	return first.Primary.ID == p.id && second.Primary.ID == p.id && slices.Contains(p.insp.Voters, p.id) &&
		slices.ContainsFunc(p.w.procs, cutOff) && slices.Contains(c.holders[k], p.twin) && !slices.ContainsFunc(c.holders[k], knew)
}

// proposed notes the votes with which p has proposed itself.
func (c *cloneRecords) proposed(p *proc, votes *ballotBox) {
	if c.votes == nil {
		c.votes = map[*proc]*ballotBox{}
	}
	c.votes[p] = votes
}

// connected notes a new connection between x and y.
func (c *cloneRecords) connected(x, y *proc) {
	for _, m := range []twinMeeting{{p: x, twin: y}, {p: y, twin: x}} {
		if m.cutOff() {
			c.met = append(c.met, new(m))
		}
	}
}

// electedByStaleTwin reports whether p has won with the record won because it could not know that base was decided. p connected to a
// twin while it was cut off from the other twin, which had saved base. The first twin never saw base. Every quorum needs its node's
// vote, so that vote seemed to prove that base was not decided. p was a member of the record before base.
func (c *checker) electedByStaleTwin(p *proc, base, won *bus.Rec) bool {
	key := recKey{base.Shard, base.Epoch, base.Seq}
	holders := c.cloned.holders[key]
	received := func(q *proc, r *bus.Rec) bool {
		return slices.Contains(c.cloned.unaware, proposalAt{q, r.Primary, r.Epoch})
	}
	knew := func(q *proc) bool { return q == p || received(q, won) }
	box := c.cloned.votes[p]
	if box == nil || base.Seq != 0 || slices.ContainsFunc(holders, knew) || !c.recordBefore(base).Has(bus.NewMember(p.id, p.insp.Inc)) {
		return false
	}
	return slices.ContainsFunc(c.cloned.met, func(m *twinMeeting) bool {
		stale := m.twin
		vote := slices.Index(box.from, stale.id)
		votedWithoutBase := vote >= 0 && base.Newer(&box.recs[vote]) && received(stale, won) && !received(stale, base)
		twinHasBase := slices.ContainsFunc(holders, func(q *proc) bool { return q != stale && q.id == stale.id })
		needed := !p.voterSet().quorum(func(id bus.NodeID) bool { return id != stale.id })
		return m.p == p && !slices.Contains(m.later, key) && votedWithoutBase && twinHasBase && needed
	})
}

// recordBefore returns the newest decided record of r's shard that is older than r.
func (c *checker) recordBefore(r *bus.Rec) *bus.Rec {
	var before bus.Rec
	for _, old := range c.decided {
		if old.Shard == r.Shard && r.Newer(&old) && old.Newer(&before) {
			before = old
		}
	}
	return &before
}
