package keygroup

import (
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// This file has the rules of a change that moves existing keys between shards. The keys are fenced, and the target shard, which owns
// the group's slot, copies them under their own names. A copy counts only in the shard that owns its slot under the chosen groups,
// so the outcome of the change switches all keys at once. Each shard then deletes the copies that do not count.

// MoveSectionName names the Move in a shard's replicated metadata.
const MoveSectionName = "key_move"

// moveTimeout replaces VoteTimeout for a move. It also allows for the copy, and for a save on the sources and then on the target.
const moveTimeout = 5 * time.Minute

// Timeout returns how long the shards have to complete c.
func (c *Change) Timeout() time.Duration {
	if c.MoveTo != "" {
		return moveTimeout
	}
	return VoteTimeout
}

// Move is a shard's record that it may hold keys of a move in the slots of other shards. It precedes those keys in the journal, and
// is cleared after their deletion. The zero value is no record.
type Move struct {
	Cluster string       `json:"cluster,omitempty"`
	Seq     uint64       `json:"seq,omitempty"` // of the step that has the change
	From    *slot.Groups `json:"from,omitempty"`
	To      *slot.Groups `json:"to,omitempty"`
	Slot    slot.Slot    `json:"slot,omitempty"` // of the group
}

// Move returns the record for the change of s. REQUIRES: s.Change has MoveTo.
func (s State) Move() Move {
	return Move{Cluster: s.Cluster, Seq: s.Seq, From: s.Groups, To: s.Change.Groups, Slot: slot.OfString(s.Change.MoveTo)}
}

// Moves reports whether the slot of key changes.
func (m Move) Moves(key []byte) bool { return m.From.Of(key) != m.To.Of(key) }

// Offer is a shard's approval of a move.
type Offer struct {
	Shard      string `json:"shard"`
	Keys       int64  `json:"keys,omitempty"`       // whose slot changes
	Bytes      int64  `json:"bytes,omitempty"`      // their memory, without compression and with search indexes
	Persistent bool   `json:"persistent,omitempty"` // the shard has data files, so the target must store the copies too
}

// Key is a key that a shard has offered.
type Key struct {
	DB   int
	Name []byte
}

// moving reports whether the register is at step seq, and that step has a move.
func (r *Register) moving(seq uint64) bool {
	return r.Head.Seq == seq && r.Head.Change != nil && r.Head.Change.MoveTo != ""
}

func (r *Register) hasOffer(shard string) bool {
	return slices.ContainsFunc(r.Offers, func(o Offer) bool { return o.Shard == shard })
}

// mayCopy reports whether every shard has approved the move of step seq.
func (r *Register) mayCopy(seq uint64) bool {
	return r.moving(seq) && !slices.ContainsFunc(r.Head.Change.Shards, func(s string) bool { return !r.hasOffer(s) })
}

// Offered records a shard's approval of the move of step seq. REQUIRES: the shard has committed its Move, and stored it unless
// it is the target.
func Offered(seq uint64, o Offer) Op {
	return func(r *Register) error {
		if r.moving(seq) && !r.hasOffer(o.Shard) {
			r.Offers = append(r.Offers, o)
		}
		return nil
	}
}

// BeginCopy allows its author to copy the keys, if the Result is still at step seq. A move has one attempt, and a second one ends it:
// a new primary must not touch the copies while the Copied of its predecessor can still arrive.
func BeginCopy(seq uint64) Op {
	return func(r *Register) error {
		var keys int64
		for _, o := range r.Offers {
			keys += o.Keys
		}
		switch {
		case !r.mayCopy(seq):
			return &Refusal{Reason: "the move is not ready", Temporary: true}
		case r.Copying:
			r.end(&Refusal{Reason: "the copy of the existing keys was interrupted", Temporary: true})
		case keys > maxMovedKeys:
			r.end(tooManyKeys())
		default:
			r.Copying = true
		}
		return nil
	}
}

// Copied commits the move of step seq. REQUIRES: the target has committed and stored all copies, after its BeginCopy.
func Copied(seq uint64) Op {
	return func(r *Register) error {
		if r.moving(seq) && r.Copying {
			r.end(nil)
		}
		return nil
	}
}

func tooManyKeys() *Refusal {
	return &Refusal{Reason: fmt.Sprintf("more than %d keys would change their slot. Add longer prefixes first, to move them in parts", maxMovedKeys)}
}
