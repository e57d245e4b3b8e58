package txn

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// Guard is a read, with its expected reply, that proves that a write wakes no blocked client. A shard serves blocked
// clients only after a whole transaction, so a client woken by one member of a batch would also see the writes of later
// members. If the reply differs, the batch aborts and its members run separately.
type Guard struct {
	Read  Op
	Reply string
}

func (g Guard) equal(other Guard) bool {
	return g.Read.Slot == other.Read.Slot && g.Reply == other.Reply && slices.EqualFunc(g.Read.Argv, other.Read.Argv, bytes.Equal)
}

// Merge returns the unit that runs members of one Batch in order. It has a member's guard if a later member uses that slot.
func Merge[R any](members []Member[R]) *Unit {
	var guards []Guard
	var usedLater slot.Set
	ops := 0
	for _, m := range slices.Backward(members) {
		for _, g := range m.Guards {
			if usedLater.Has(g.Read.Slot) && !slices.ContainsFunc(guards, g.equal) {
				guards = append(guards, g)
			}
		}
		for _, op := range m.Unit.Ops {
			usedLater.Add(op.Slot)
		}
		ops += len(m.Unit.Ops)
	}
	u := *members[0].Unit
	u.Ops, u.Checks = make([]Op, 0, len(guards)+ops), make([]Op, 0, ops)
	for _, g := range guards {
		u.Ops, u.expected = append(u.Ops, g.Read), append(u.expected, g.Reply)
	}
	for i, m := range members {
		u.Ops = append(u.Ops, m.Unit.Ops...)
		for _, check := range m.Unit.Checks {
			check.member = int32(i)
			u.Checks = append(u.Checks, check)
		}
	}
	return &u
}

// Distribute turns the result of Merge(members) into one for each member. Retry means that the member has not run, and must run alone
// to get its own result.
func Distribute[R any](members []Member[R], merged Result) []Result {
	results := make([]Result, len(members))
	end := len(merged.Replies) // those of the guards come first
	for i, m := range slices.Backward(members) {
		switch merged.Status {
		case OK:
			begin := end - len(m.Unit.Ops)
			results[i] = Result{Status: OK, Replies: merged.Replies[begin:end:end]}
			end = begin
		case Lost:
			results[i].Status = Lost
		default:
			results[i].Status = Retry
		}
	}
	return results
}
