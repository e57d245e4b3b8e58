package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// cloneRecords follows the decided records after a node was cloned. The checker owns it.
type cloneRecords struct {
	holders map[recKey][]*proc // the processes that have saved each record
	excused []bus.Rec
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

// hiddenFromTwin reports whether p and its twin have each elected themselves with their node's vote, and neither p nor a node that
// it reaches has the first record. Each side of the partition then has a quorum, and no node can tell.
func (c *cloneRecords) hiddenFromTwin(p *proc, k recKey, first, second *bus.Rec) bool {
	reaches := func(q *proc) bool { return q == p || q != p.twin && p.w.net.reach(p, q) }
	cutOff := func(q *proc) bool { return q != p.twin && !reaches(q) }
	return first.Primary.ID == p.id && second.Primary.ID == p.id && slices.Contains(p.insp.Voters, p.id) &&
		slices.ContainsFunc(p.w.procs, cutOff) && slices.Contains(c.holders[k], p.twin) && !slices.ContainsFunc(c.holders[k], reaches)
}
