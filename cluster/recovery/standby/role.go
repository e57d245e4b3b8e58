// Package standby has the rules for clusters that share one continuous archive: which of them accepts writes, how that changes,
// and which batches of the archive a shard may apply. It is pure. Package applier is the node's side, and cluster/tools has the tools.
//
// The archive is the arbiter. Each generation of its log belongs to one cluster, and ends with a seal that names the next.
package standby

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/shared"
)

// State says whether a cluster accepts writes, and whose data it has.
type State string

const (
	Active   State = "active"
	Demoted  State = "demoted"  // read-only with its own data, for a planned switchover
	Fenced   State = "fenced"   // read-only with its own data, after another cluster was promoted by force
	Standby  State = "standby"  // read-only with the archive's data
	Detached State = "detached" // writable, and no longer a part of the archive
)

// Role is a cluster's entry in the shared state. The zero value is a writable cluster that has never had another role.
type Role struct {
	Cluster string `json:"cluster,omitempty"`
	Epoch   int64  `json:"epoch,omitempty"` // counts the changes
	State   State  `json:"state,omitempty"`
	Archive string `json:"archive,omitempty"`
	// Generation is the one that an Active cluster writes. Any other cluster can become Active only in a later one.
	Generation int64 `json:"generation,omitempty"`
	// Copy is the Epoch since which the positions of the slots are valid.
	Copy int64 `json:"copy,omitempty"`
	// A Standby has begun at Start, with a base or else with its own data. Otherwise Start has only the time of the demotion.
	Start Position `json:"start,omitzero"`
	Base  string   `json:"base,omitempty"`
}

// Writable reports whether clients may write.
func (r Role) Writable() bool { return r.State == "" || r.State == Active || r.State == Detached }

// Log describes the end of an archive.
type Log struct {
	Archive string
	// Generation belongs to the cluster Owner. After a seal, they are those that come next.
	Generation int64
	Owner      string
	SealedBy   string // if the log ends with a seal, the owner of the generation that it ends
	Final      int64  // if the owner is demoted and the log has all its writes, the Epoch of that role
	TimeMs     int64
}

// generation is 0 if the role is from another archive.
func (r Role) generation(l Log) int64 {
	if r.Archive != l.Archive {
		return 0
	}
	return r.Generation
}

// become returns the next role, in which no slot has a position.
func (r Role) become(s State, l Log, generation int64) Role {
	return Role{Cluster: r.Cluster, Epoch: r.Epoch + 1, Copy: r.Epoch + 1, State: s, Archive: l.Archive, Generation: generation, Start: Position{TimeMs: l.TimeMs}}
}

// Fence returns the next role of a writable cluster whose generation has ended. registered is the archive of the cluster's feed,
// which identifies the first source.
func (r Role) Fence(l Log, registered string) (_ Role, due bool) {
	own, member := max(r.generation(l), 1), registered == l.Archive || r.Archive == l.Archive && r.State == Active
	return r.FenceAt(l, own), r.Writable() && member && l.Owner != r.Cluster && l.Generation > own
}

// FenceAt returns the next role of a cluster that may have written in a generation that has ended.
func (r Role) FenceAt(l Log, generation int64) Role { return r.become(Fenced, l, generation) }

// Superseded reports whether a Demoted or Fenced cluster must follow the archive before it can write again.
func (r Role) Superseded(l Log) bool {
	return l.Generation > r.Generation+1 || l.Generation > r.Generation && l.Owner != r.Cluster
}

// Load returns the next role of a cluster that replaces its data with a base.
func (r Role) Load(l Log, base string, start Position) Role {
	next := r.become(Standby, l, max(r.generation(l), l.Generation-1))
	next.Base, next.Start = base, start
	return next
}

// Join returns the next role of a cluster whose own data is that of a seal.
func (r Role) Join(seal Position) Role {
	r.Epoch, r.State, r.Start = r.Epoch+1, Standby, seal
	return r
}

// Detach returns a writable role without consulting the archive. A demoted cluster continues its generation, so a seal still fences it.
func (r Role) Detach() Role {
	r.Epoch++
	if r.State == Demoted {
		r.State = Active
	} else {
		r.State = Detached
	}
	return r
}

// InForce returns the role of a node. accepted is from its copy of the shared state, which may be stale or never be chosen.
// journaled is a chosen role that came with its data, so a replica that has missed a demotion still knows it when it is elected.
func InForce(cluster string, accepted, journaled Role) Role {
	role := Role{Cluster: cluster}
	for _, r := range []Role{accepted, journaled} {
		if r.Cluster == cluster && r.Epoch >= role.Epoch {
			role = r
		}
	}
	return role
}

// Outdated reports whether a copy of the shared state lacks a journaled role. That state may have lost the role, and a shard without
// data would then accept writes. The node must restore it with a Swap.
func Outdated(cluster string, accepted, journaled Role) bool {
	return InForce(cluster, accepted, journaled).Epoch > InForce(cluster, accepted, Role{}).Epoch
}

const (
	entryKind shared.Kind = "standby"
	entryName string      = "role"
)

// Read returns the role in a shared state.
func Read(s shared.State) (r Role, err error) {
	if e, ok := s.Get(entryKind, entryName); ok {
		err = json.Unmarshal([]byte(e.Value), &r)
	}
	return r, err
}

// ErrRoleChanged refuses a request that was made for another role.
var ErrRoleChanged = errors.New("the cluster's role has changed")

// MustWait reports whether next is a demotion in a provisional state. A returning member could undo it after the switchover.
func MustWait(s shared.State, next Role) bool { return s.Provisional && next.State == Demoted }

// Swap returns an edit that stores next if that directly follows the current role. The edit replies with the resulting role, so
// with a next of epoch 0 it is a linearizable read. It also restores a journaled role that the shared state has lost.
func Swap(cluster string, journaled, next Role) func(*shared.Draft) []byte {
	return func(d *shared.Draft) []byte {
		stored, _ := Read(d.State) // the nodes report a damaged entry
		now := InForce(cluster, stored, journaled)
		follows := next.Cluster == cluster && next.Epoch == now.Epoch+1
		if follows && slices.Contains([]State{Active, Demoted, Fenced, Standby, Detached}, next.State) && !MustWait(d.State, next) {
			now = next
		} else if !Outdated(cluster, stored, journaled) {
			return Encode(now)
		}
		d.Set(entryKind, entryName, string(Encode(now)))
		if now.State == Standby || now.State == Detached { // in one change, so that it cannot undo a later promotion's registration
			for _, e := range slices.Clone(d.Of(shared.Archive)) {
				d.Delete(e.Kind, string(e.Name))
			}
		}
		return Encode(now)
	}
}

// Encode returns the JSON form.
func Encode[T Role | Progress | Batch](v T) []byte {
	text, _ := json.Marshal(&v) // cannot fail for these types
	return text
}
