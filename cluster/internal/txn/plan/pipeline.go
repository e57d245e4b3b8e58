package plan

import (
	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/store/slot"
)

// Pipeline returns a unit with one op for each command. slots has the only slot of each.
func (r *Request) Pipeline(slots []slot.Slot) *txn.Unit {
	b := &builder{plan: Plan{Unit: txn.Unit{User: r.User, Proto: r.Proto}}}
	b.reserve(len(slots))
	for i, c := range r.Commands {
		b.run(c, slots[i], c.Argv)
	}
	return &b.plan.Unit
}
