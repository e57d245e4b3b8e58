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
	if p.w.doubled && !slices.Contains(c.holders[k], p) {
		c.holders[k] = append(c.holders[k], p)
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
