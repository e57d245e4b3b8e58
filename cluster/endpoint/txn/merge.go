package txn

import "slices"

// Guard is a read, with its expected reply, that proves that no client is blocked on a key to which a member adds elements. A shard
// serves blocked clients only after a whole transaction, so a later member could remove an element that such a client was due to get.
// If the reply differs, the batch aborts and its members run separately.
type Guard struct {
	Key   string
	Read  Op
	Reply string
}

// Elements says what a request does to the elements for which clients can block.
type Elements struct {
	// Added has a guard for each list or sorted set that the request adds to.
	Added []Guard
	// Removed are the keys that the request may trim, overwrite or delete.
	Removed [][]byte
}

// guardsOf returns the guards of the keys that one member adds to and a later one removes from.
func guardsOf[R any](members []Member[R]) (guards []Guard) {
	added := map[string][]Guard{}
	for _, m := range members {
		for _, key := range m.Removed {
			for _, g := range added[string(key)] {
				guards = addGuard(guards, g)
			}
		}
		for _, g := range m.Added {
			added[g.Key] = addGuard(added[g.Key], g)
		}
	}
	return guards
}

func addGuard(guards []Guard, g Guard) []Guard {
	if slices.ContainsFunc(guards, func(other Guard) bool { return other.Key == g.Key && other.Reply == g.Reply }) {
		return guards
	}
	return append(guards, g)
}

// Merge returns the unit that runs members of one Batch in order, after their guards.
func Merge[R any](members []Member[R]) *Unit {
	guards, ops := guardsOf(members), 0
	for _, m := range members {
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
