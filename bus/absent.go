package bus

import "slices"

// AbsentMembers lists the members of a record that failed without delaying a commit. They no longer count as copies, so an election
// need not wait for them. Commits still do, so they may take over if they return. A value is immutable.
type AbsentMembers struct {
	_struct bool `codec:",toarray"`
	IDs     []NodeID
	// Floor is the position of the primary's last write when it proposed the record.
	Floor Position
}

// IsAbsent reports whether r lists a member as absent.
func (r *Rec) IsAbsent(id NodeID) bool { return r.Absent != nil && slices.Contains(r.Absent.IDs, id) }

// Copies returns the size of the in-sync set, which excludes absent members.
func (r *Rec) Copies() int {
	if r.Absent == nil {
		return len(r.ISR)
	}
	return len(r.ISR) - len(r.Absent.IDs)
}

// Replaces reports whether a copy at the given position makes it unnecessary to wait for the member id. A later marker does not
// qualify, because a primary of 0.11.0 may have counted on that member again under the same record.
func (r *Rec) Replaces(at Position, id NodeID) bool {
	return r.IsAbsent(id) && at.Marker == r.Absent.Floor.Marker && at.Offset >= r.Absent.Floor.Offset
}
