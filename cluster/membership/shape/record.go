// Package shape keeps a self-forming cluster at its declared number of shards and replicas. It is pure: cluster/node and cluster/sim
// drive it, and it does not know how a step is performed.
//
// The declaration is part of a Record in the shared state. Every node calls Next with that record and its own view. The node that
// the resulting step names claims the record's lock, performs the step on itself, and releases the lock. A claim fails if the record
// has changed since the step was planned, so steps run one at a time, and never for a superseded declaration.
package shape

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// entryName names the record in the shared state.
const entryName = "cluster"

// ErrSuperseded means that the record has changed since a request or a step was planned.
var ErrSuperseded = errors.New("a later request has changed the declared shape")

// Spec is what an operator declares.
type Spec struct {
	Shards   int `json:"shards"`
	Replicas int `json:"replicas"`         // per shard
	Spares   int `json:"spares,omitempty"` // further nodes that stay
}

// Nodes returns the number of data nodes that stay.
func (s Spec) Nodes() int { return s.Shards*(1+s.Replicas) + s.Spares }

// Valid reports whether the numbers are in range.
func (s Spec) Valid() bool {
	return min(s.Shards-1, s.Replicas, s.Spares) >= 0 && max(s.Shards, s.Replicas, s.Spares) <= slot.Count
}

// Record is the declaration and the progress towards it.
type Record struct {
	// Version counts the declarations. At 0, Spec is unset and the cluster keeps the shards that it has.
	Version uint64 `json:"version"`
	Spec
	Rate   int64 `json:"rate,omitempty"` // of slot migrations, in bytes per second; 0 is unlimited
	Paused bool  `json:"paused,omitempty"`
	// Resharding permits slot moves, until the declared shards exist and have equal shares.
	Resharding bool `json:"resharding,omitempty"`
	// Uneven is true if the last resharding ended early, because a target was full.
	Uneven bool `json:"uneven,omitempty"`
	// WasSharded is true if the cluster has had several shards during this resharding.
	WasSharded bool `json:"was_sharded,omitempty"`
	// Requested lasts from an operator's declaration until the shape is reached. It permits slot moves that improve the placement.
	Requested bool `json:"requested,omitempty"`

	Retiring []string `json:"retiring,omitempty"` // names of the nodes beyond Spec.Nodes
	Stopping []string `json:"stopping,omitempty"` // IDs of the nodes that have announced a stop
	Draining []string `json:"draining,omitempty"` // IDs of the shards that give up their slots
	Unfit    []string `json:"unfit,omitempty"`    // IDs of the stopping shards that do not fit into the others
	// Undersized has "node ID/shard ID" for each node that has lacked the memory for a shard, since the last declaration or stop.
	Undersized []string `json:"undersized,omitempty"`
	// Fileless has those of Stopping that keep no data files. It outlasts their processes, which may end before their shard has moved.
	Fileless []string `json:"fileless,omitempty"`
	// Dropped counts, for each stopping node, the keys that its shard has dropped because they did not fit.
	Dropped map[string]int64 `json:"dropped,omitempty"`
	// FailedEvacuations counts the consecutive steps that could not move the slots of a stopping shard.
	FailedEvacuations int `json:"failed_evacuations,omitempty"`
	// Evicting is true from the start of a move that makes its target evict during the copy, until that move succeeds. No other such
	// move starts meanwhile, so a failed one is repeated only after an operator declares the shape or resumes it.
	Evicting bool `json:"evicting,omitempty"`

	Holder string  `json:"holder,omitempty"` // ID of the node that has the lock; void while that node is down
	Manual bool    `json:"manual,omitempty"` // the lock is held for a tool
	Last   Attempt `json:"last,omitzero"`

	revision uint64 // of the entry
}

// Attempt is the running or the latest step.
type Attempt struct {
	Text  string `json:"text,omitempty"`
	Error string `json:"error,omitempty"`
	// NoRoom is true if Error is an ErrNoRoom. It has no meaning without an Error.
	NoRoom bool `json:"no_room,omitempty"`
	// A view is older than the step if it has Node in the shard Left, or a slot map before MapVersion.
	Node       string `json:"node,omitempty"`
	Left       string `json:"left,omitempty"`
	MapVersion uint64 `json:"map_version,omitempty"`
}

// Read returns the record in a state. One that this release cannot interpret is paused.
func Read(s shared.State) (r Record) {
	e, exists := s.Get(shared.Shape, entryName)
	if exists && (json.Unmarshal([]byte(e.Value), &r) != nil || r.Version > 0 && !r.Valid()) {
		r = Record{Paused: true}
	}
	r.revision = e.Version
	return r
}

// Edit changes a record, unless it returns an error.
type Edit func(*Record) error

// Apply is a shared.Proposal's Edit. Its result is the text of the error, if any.
func (e Edit) Apply(d *shared.Draft) []byte {
	r := Read(d.State)
	before := r.encode()
	if err := e(&r); err != nil {
		return []byte(err.Error())
	}
	if after := r.encode(); after != before {
		d.Set(shared.Shape, entryName, after)
	}
	return nil
}

func (r *Record) encode() string {
	text, err := json.Marshal(r)
	if err != nil {
		panic(fmt.Sprintf("shape: %v", err)) // no field can fail
	}
	return string(text)
}

// Declare replaces the declaration with the given version. Repeating a shape supersedes earlier requests, but does not interrupt a step.
// retiring is the result of Plan.Surplus.
func Declare(v *topology.View, version uint64, spec Spec, rate int64, retiring []string) Edit {
	return func(r *Record) error {
		if r.Version != version {
			return ErrSuperseded
		}
		r.Version++
		if r.Spec != spec {
			r.Spec, r.Draining = spec, nil
		}
		r.Rate, r.Retiring, r.Resharding = rate, retiring, r.Resharding || r.Uneven || v.Size != spec.Shards
		r.Requested, r.Undersized, r.Last.Error = true, nil, ""
		r.Evicting = false
		return nil
	}
}

// Adopt is Declare for a tool that cannot tell an upgrade from a request. Only a changed shape counts as a request.
func Adopt(v *topology.View, version uint64, spec Spec, rate int64, retiring []string) Edit {
	declare := Declare(v, version, spec, rate, retiring)
	return func(r *Record) error {
		before := *r
		if err := declare(r); err != nil {
			return err
		}
		if v.Size == spec.Shards && (before.Version == 0 || before.Spec == spec) {
			r.Resharding, r.Requested = before.Resharding, before.Requested
		}
		return nil
	}
}

// Pause stops or resumes the steps.
func Pause(paused bool) Edit {
	return func(r *Record) error {
		if r.Evicting && !paused { // the refusal to repeat the move has ended a growth as uneven
			r.Resharding, r.Last.Error = r.Resharding || r.Uneven, ""
		}
		r.Paused, r.Evicting = paused, r.Evicting && paused
		return nil
	}
}

// Hold takes the lock for a tool that has planned under the given version. It cancels a running step, unless its actor is stopping.
func Hold(self bus.NodeID, version uint64) Edit {
	return func(r *Record) error {
		if r.Version != version {
			return ErrSuperseded
		}
		if r.Holder == "" || !slices.Contains(r.Stopping, r.Holder) {
			r.Holder, r.Manual = self.String(), true
		}
		return nil
	}
}

// Activity is what a process is doing. The record repeats it for the other nodes.
type Activity struct{ Stopping, Holding, Stepping, Fileless bool }

func (r *Record) staleLock(self string, a Activity) bool {
	return r.Holder == self && (r.Manual && !a.Holding || !r.Manual && !a.Stepping)
}

// Shows reports whether the record agrees with a node's activity.
func (r *Record) Shows(self bus.NodeID, a Activity) bool {
	return !r.staleLock(self.String(), a) && slices.Contains(r.Stopping, self.String()) == a.Stopping &&
		slices.Contains(r.Fileless, self.String()) == (a.Stopping && a.Fileless)
}

// HasNoFiles reports whether every node of a shard has announced a stop without data files. Any other node may have files, even if
// it is down.
func (r *Record) HasNoFiles(v *topology.View, shard bus.ShardID) bool {
	return !slices.ContainsFunc(v.Nodes, func(n topology.Node) bool { return n.Shard == shard && !slices.Contains(r.Fileless, n.ID.String()) })
}

// Announce makes the record agree with this node's activity. It thereby removes what an earlier process has left.
func Announce(v *topology.View, a Activity) Edit {
	return func(r *Record) error {
		self := v.Self.String()
		if r.staleLock(self, a) {
			r.Holder, r.Manual = "", false
		}
		r.Stopping = slices.DeleteFunc(r.Stopping, func(id string) bool { return id == self || find(v, id) == nil })
		r.Fileless = slices.DeleteFunc(r.Fileless, func(id string) bool { return !slices.Contains(r.Stopping, id) })
		if a.Stopping && a.Fileless {
			r.Fileless = append(r.Fileless, self)
		}
		maps.DeleteFunc(r.Dropped, func(id string, _ int64) bool { return id == self && !a.Stopping || find(v, id) == nil })
		if len(r.Stopping) == 0 {
			r.FailedEvacuations = 0
		}
		if a.Stopping {
			r.Stopping = append(r.Stopping, self)
			r.Unfit, r.Undersized, r.Last.Error = nil, nil, "" // an earlier refusal says nothing about this stop
		}
		return nil
	}
}

// Claim takes the lock for s.
func (s *Step) Claim() Edit {
	return func(r *Record) error {
		if r.revision != s.revision && !(s.urgent && r.Manual) { // tools keep renewing their holds, and Confirms checks the step
			return ErrSuperseded
		}
		if r.Last.Text != s.Text {
			r.Last = Attempt{Text: s.Text}
		}
		r.Holder, r.Manual = s.Actor.ID.String(), false
		if s.Kind == Replicate || s.Kind == Detach {
			r.Last.Node, r.Last.Left = r.Holder, s.Actor.Shard.String()
		}
		if s.Kind == Move && len(s.Slots) > 0 {
			r.Unfit = s.otherShards(r.Unfit)
			r.Resharding, r.WasSharded = true, r.WasSharded || s.Actor.SlotCount < slot.Count
			if r.Version == 0 { // an evacuated shard returns with its nodes
				r.Version, r.Spec = 1, s.spec
			}
		}
		return nil
	}
}

// MarkEvicting sets Record.Evicting. An evacuation does not use it, and is repeated, because the shard's keys are at stake.
func MarkEvicting(evicting bool) Edit {
	return func(r *Record) error {
		r.Evicting = evicting
		return nil
	}
}

// CountDropped records that the actor of s has dropped keys. v is its view.
func (s *Step) CountDropped(v *topology.View, keys int64) Edit {
	return func(r *Record) error {
		if r.Dropped == nil {
			r.Dropped = map[string]int64{}
		}
		for _, id := range r.Stopping {
			if n := find(v, id); n != nil && n.Shard == s.Actor.Shard {
				r.Dropped[id] += keys
			}
		}
		return nil
	}
}

// Release records the result of s. v is the actor's view after the step.
func (s *Step) Release(v *topology.View, failure error) Edit {
	return func(r *Record) error {
		if r.Holder != s.Actor.ID.String() || r.Manual {
			return nil
		}
		r.Holder, r.Last.MapVersion, r.Last.Error = "", v.SlotVer, ""
		noRoom := errors.Is(failure, ErrNoRoom)
		r.FailedEvacuations++
		if !s.urgent || s.Kind != Move || failure == nil || noRoom {
			r.FailedEvacuations = 0
		}
		if s.superseded(r) {
			return nil
		}
		if failure != nil {
			r.Last = Attempt{Text: s.Text, Error: fmt.Sprintf("%.300s", failure), NoRoom: noRoom}
		}
		switch {
		case s.Copies != nil:
			pair := pairOf(s.Actor, s.Copies)
			r.Undersized = slices.DeleteFunc(r.Undersized, func(p string) bool { return p == pair })
			if noRoom {
				r.Undersized = append(r.Undersized, pair)
			}
		case s.Kind == EndResharding, noRoom && !s.empties:
			r.Resharding, r.WasSharded, r.Uneven = false, false, noRoom
		case s.Kind == EndRequest, noRoom && s.Kind == Regroup:
			r.Requested = false
		case noRoom && s.urgent:
			r.Unfit = append(s.otherShards(r.Unfit), s.Actor.Shard.String())
		case failure != nil: // the step is repeated
		case s.Kind == Drain || s.Kind == Regroup:
			r.Resharding, r.Draining = true, append(r.Draining, s.Actor.Shard.String())
		case s.Kind == EndDrain:
			r.Draining = nil
		}
		return nil
	}
}

func pairOf(n, primary *node) string { return n.ID.String() + "/" + primary.Shard.String() }

func (s *Step) superseded(r *Record) bool {
	return !s.urgent && (r.Spec != s.declared || r.Paused || r.Rate != s.Rate)
}

func (s *Step) otherShards(ids []string) []string {
	return slices.DeleteFunc(ids, func(id string) bool { return id == s.Actor.Shard.String() })
}
