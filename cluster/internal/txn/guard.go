package txn

import (
	"bytes"
	"slices"
)

// Guard makes some writes of a unit conditional. Both fields are indexes in Unit.Ops. Only the coordinator knows of guards.
type Guard struct {
	// Reads run with the holds, so they see none of the unit's writes.
	Reads []int
	// Writes are skipped, and have no reply, if one of Reads returns an error.
	Writes []int
}

// guardReads returns the Reads of all guards.
func (u *Unit) guardReads() map[int]bool {
	if len(u.Guards) == 0 {
		return nil
	}
	reads := map[int]bool{}
	for _, g := range u.Guards {
		for _, i := range g.Reads {
			reads[i] = true
		}
	}
	return reads
}

// applyGuards removes the writes of the guards that have failed. REQUIRES: all slots are held, and no shard has prepared.
func (c *Coordinator) applyGuards() {
	skipped := map[int]bool{}
	for _, g := range c.unit.Guards {
		failed := slices.ContainsFunc(g.Reads, func(i int) bool { return bytes.HasPrefix(c.replies[i], []byte("-")) })
		for _, i := range g.Writes {
			skipped[i] = failed
		}
	}
	for _, p := range c.parts {
		p.calls, p.callAt = nil, slices.DeleteFunc(p.callAt, func(i int) bool { return skipped[i] })
		for _, i := range p.callAt {
			p.calls = append(p.calls, c.unit.Ops[i].Call)
		}
	}
	c.home, c.others = nil, nil
	c.chooseHome()
}
