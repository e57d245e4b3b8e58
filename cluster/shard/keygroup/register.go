// Package keygroup decides how a cluster changes its key groups without leaving a key on a shard that does not own it. The package
// is pure: package registry and the simulator drive it. docs/internals/cluster-protocol.md has the rules.
//
// A change is a two-phase commit whose log is one entry of the shared state, so any node can finish it.
package keygroup

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// SectionName names the State in a shard's replicated metadata.
const SectionName = "key_groups"

const (
	entryKind shared.Kind = "keygroups"
	entryName string      = "cluster"
)

// State is one step in the history of a cluster's groups. It is immutable.
type State struct {
	Cluster string       `json:"cluster"`
	Seq     uint64       `json:"seq"`
	Groups  *slot.Groups `json:"groups,omitempty"`
	Change  *Change      `json:"change,omitempty"`  // in progress
	Refusal *Refusal     `json:"refusal,omitempty"` // of the change in the previous step
	// Committed says that some change has succeeded, so that Groups overrides the groups of another cluster's data files.
	Committed bool `json:"committed,omitempty"`
	// Commits counts the successful changes.
	Commits uint64 `json:"commits,omitempty"`
}

// Change is a proposal, which needs the vote of every shard in one version of the slot map.
type Change struct {
	Groups     *slot.Groups `json:"groups,omitempty"`
	MapVersion uint64       `json:"map_version"`
	Shards     []string     `json:"shards"`
	// MoveTo is the name of the group to which existing keys move, or empty if the change must find none on several shards.
	MoveTo string `json:"move_to,omitempty"`
}

// Refusal says why a change was not made.
type Refusal struct {
	Reason    string `json:"reason"`
	Temporary bool   `json:"temporary,omitempty"`
	HasKeys   bool   `json:"has_keys,omitempty"` // a change with MoveTo could succeed
}

func (r *Refusal) Error() string { return r.Reason }

// Register is the entry of the shared state. A node's copy of that state may never be chosen, so nodes act only on Chosen.
type Register struct {
	Head   State    `json:"head"`
	Ready  []string `json:"ready,omitempty"` // the shards that have voted for Head.Change
	Chosen State    `json:"chosen"`          // the Head that a completed proposal has returned

	// Offers replace Ready if Head.Change has MoveTo.
	Offers  []Offer `json:"offers,omitempty"`
	Copying bool    `json:"copying,omitempty"` // see BeginCopy

	// Branch is that of the shared state, and Confirmed has the IDs of the primaries that have confirmed Head in it; see confirm.go.
	Branch    uint64   `json:"branch,omitempty"`
	Confirmed []string `json:"confirmed,omitempty"`

	provisional bool // copied from shared.State.Provisional
	exists      bool // the shared state has the entry; until then the shards confirm nothing
}

// end ends the change of Head, and commits it unless there is a refusal.
func (r *Register) end(refusal *Refusal) {
	h := r.Head
	if refusal == nil {
		h.Groups, h.Committed, h.Commits = h.Change.Groups, true, h.Commits+1
	}
	h.Seq, h.Change, h.Refusal = h.Seq+1, nil, refusal
	*r = Register{Head: h, Chosen: r.Chosen, Branch: r.Branch}
}

// RegisterOf reads the entry.
func RegisterOf(s shared.State) (r Register, err error) {
	if e, ok := s.Get(entryKind, entryName); ok {
		if err := json.Unmarshal([]byte(e.Value), &r); err != nil {
			return Register{}, fmt.Errorf("invalid key groups: %w", err)
		}
		r.enter(s.Branch())
		r.exists = true
	}
	r.provisional = s.Provisional
	return r, nil
}

// InMetadata returns the State in a shard's metadata record, or the zero State.
func InMetadata(record []byte) (State, error) {
	var sections struct {
		State State `json:"key_groups"`
	}
	err := json.Unmarshal(record, &sections)
	return sections.State, err
}

// Result is the reply of an Edit.
type Result struct {
	Head    State
	Refusal *Refusal
	Offers  []Offer
}

// Encode returns the JSON form of v.
func Encode[T State | Register | Result | Move](v T) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("keygroup: " + err.Error()) // no field can fail
	}
	return text
}

// Op changes the register, or returns an error and leaves it alone.
type Op func(*Register) error

// Edit returns a proposal for the shared state that publishes Known, confirms the register if that is due, and then applies op, which
// may be nil. The proposal does not refer to m.
func (m *Machine) Edit(v *topology.View, op Op) func(*shared.Draft) []byte {
	known, branch := m.known, m.register.Branch
	return func(d *shared.Draft) []byte {
		r, err := RegisterOf(d.State)
		if err == nil && r.awaitsEarlierState(known) {
			err = new(ErrUnconfirmed)
		}
		if err == nil {
			before := string(Encode(r))
			if r.provisional && !r.exists {
				before, r.exists = "", true
			}
			if known.Seq > r.Chosen.Seq {
				r.Chosen = known
			}
			if known.Seq > r.Head.Seq { // the shared state was lost, but the data files were not
				r = Register{Head: known, Chosen: r.Chosen}
			}
			r.enter(d.Branch())
			if branch == r.Branch && r.mayConfirm(v) { // known counts only if it was read in this branch
				r.confirm(v)
			}
			if op != nil && r.unconfirmed() {
				err = new(ErrUnconfirmed)
			} else if op != nil {
				err = op(&r)
			}
			if after := string(Encode(r)); after != before {
				d.Set(entryKind, entryName, after)
			}
		}
		refusal, ok := errors.AsType[*Refusal](err)
		if err != nil && !ok {
			refusal = &Refusal{Reason: err.Error()}
		}
		return Encode(Result{r.Head, refusal, r.Offers})
	}
}

// MayPropose returns why the cluster cannot change its groups now, or nil.
func MayPropose(v *topology.View) error {
	if v.VoterVer == 0 || v.State != topology.StateOK || v.Assigned < slot.Count {
		return &Refusal{Reason: "the cluster does not serve all slots", Temporary: true}
	}
	return nil
}

// Propose begins a change, unless edit leaves the groups as they are. If moveTo is not empty, existing keys move to the group of that
// name. REQUIRES: MayPropose(v) is nil. With moveTo, edit moves keys only to that group.
func Propose(v *topology.View, edit func(*slot.Groups) (*slot.Groups, error), moveTo string) Op {
	return func(r *Register) error {
		if r.Head.Change != nil {
			return &Refusal{Reason: "another change of the key groups is in progress", Temporary: true}
		}
		next, err := edit(r.Head.Groups)
		if err != nil || next.Equal(r.Head.Groups) {
			return err
		}
		c := &Change{Groups: next, MapVersion: v.SlotVer, MoveTo: moveTo}
		for i := range v.Nodes {
			if n := &v.Nodes[i]; n.SlotCount > 0 && !slices.Contains(c.Shards, n.Shard.String()) {
				c.Shards = append(c.Shards, n.Shard.String())
			}
		}
		r.Head = State{Cluster: v.Cluster.String(), Seq: r.Head.Seq + 1, Groups: r.Head.Groups, Committed: r.Head.Committed, Commits: r.Head.Commits, Change: c}
		return nil
	}
}

// Vote records a shard's answer to the change of step seq. A refusal ends the change, and the last approval commits it.
// A shard approves a move with Offered instead.
func Vote(seq uint64, shard string, refusal *Refusal) Op {
	return func(r *Register) error {
		h := &r.Head
		if h.Seq != seq || h.Change == nil || refusal == nil && h.Change.MoveTo != "" {
			return nil
		}
		if refusal == nil {
			if !slices.Contains(r.Ready, shard) {
				r.Ready = append(r.Ready, shard)
			}
			if slices.ContainsFunc(h.Change.Shards, func(s string) bool { return !slices.Contains(r.Ready, s) }) {
				return nil
			}
		}
		r.end(refusal)
		return nil
	}
}
