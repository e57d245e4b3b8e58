package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// recordHolders lists the processes that have saved each decided record since a node was cloned.
type recordHolders map[recKey][]*proc

func (h recordHolders) note(p *proc, k recKey) {
	if p.w.doubled && !slices.Contains(h[k], p) {
		h[k] = append(h[k], p)
	}
}

// hiddenFromTwin reports whether p and its twin have each elected themselves with their node's vote, and neither p nor a node that
// it reaches has the first record. Each side of the partition then has a quorum, and no node can tell.
func (h recordHolders) hiddenFromTwin(p *proc, k recKey, first, second *bus.Rec) bool {
	reaches := func(q *proc) bool { return q == p || q != p.twin && p.w.net.reach(p, q) }
	cutOff := func(q *proc) bool { return q != p.twin && !reaches(q) }
	return first.Primary.ID == p.id && second.Primary.ID == p.id && slices.Contains(p.insp.Voters, p.id) &&
		slices.ContainsFunc(p.w.procs, cutOff) && slices.Contains(h[k], p.twin) && !slices.ContainsFunc(h[k], reaches)
}
