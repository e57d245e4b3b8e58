package cut

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// retiredFor is how long a position remembers a vacant shard. It far exceeds MaxSkew, the age of the oldest unread Mark.
const retiredFor = Tick(time.Hour / TickLength)

// supersedeBytes is how much journal without effects, such as the copies of a reshard, is worth a new position.
const supersedeBytes = 8 << 20

// Position is a cut, with all that a reader needs to continue from it. It is immutable.
type Position struct {
	Tick Tick `json:"tick"`
	// Archive identifies one registration of an archive, during which the primaries stamp without interruption.
	Archive string   `json:"archive"`
	Shards  []*Shard `json:"shards"`
}

// Shard is one journal's part of a Position.
type Shard struct {
	ID string `json:"id"`
	Cursor
	Layout *Layout `json:"layout"`
	// Intents are the transactions that were prepared before the cursor and end after it.
	Intents map[string]Progress `json:"intents,omitempty"`
	// Flushed are the incoming slots whose copy has been flushed.
	Flushed *Slots `json:"flushed,omitempty"`
	// GroupStep is the last step of the key groups that the shard has journaled.
	GroupStep uint64 `json:"group_step,omitempty"`
	// Blocked is the tick since which the next unit waits for another shard, and Retired the one in which the shard became vacant.
	Blocked Tick `json:"blocked,omitempty"`
	Retired Tick `json:"retired,omitempty"`
}

// Progress is the state of an intent.
type Progress uint8

const (
	prepared Progress = iota + 1
	emitted           // its effects are in an earlier cut
	decided           // its effects belong to the current cut
)

// Validate checks a position that was decoded.
func (p Position) Validate() error {
	if slices.ContainsFunc(p.Shards, func(s *Shard) bool { return s == nil || s.Layout == nil }) ||
		!slices.ContainsFunc(p.Shards, func(s *Shard) bool { return s.Retired == 0 }) {
		return errors.New("the feed position is incomplete")
	}
	return nil
}

// Shard returns the part of one shard, or nil.
func (p Position) Shard(id string) *Shard {
	for _, s := range p.Shards {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Supersedes reports whether p follows a failover, a change of the shards or much journal that old precedes. The nodes may soon be
// unable to continue from old, so store p even if there were no effects.
func (p Position) Supersedes(old Position) bool {
	return slices.ContainsFunc(p.Shards, func(s *Shard) bool {
		was := old.Shard(s.ID)
		return was == nil || was.History != s.History || was.Retired != s.Retired || s.Offset-was.Offset >= supersedeBytes
	})
}

// edit returns a copy that may be changed.
func (p Position) edit() Position {
	shards := p.Shards
	p.Shards = nil
	for _, s := range shards {
		if s.Retired == 0 || p.Tick < s.Retired+retiredFor {
			c := *s
			c.Intents = map[string]Progress{}
			maps.Copy(c.Intents, s.Intents)
			p.Shards = append(p.Shards, &c)
		}
	}
	return p
}

// reached reports whether s, which may be nil, has passed m.
func (s *Shard) reached(m *Mark) bool {
	return s != nil && (s.Layout.Version > m.Version || s.Layout.Version == m.Version && s.Offset >= m.Offset)
}

func (s *Shard) groupStep() uint64 { return max(s.GroupStep, s.Layout.GroupStep) }
