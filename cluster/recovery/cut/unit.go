package cut

import "github.com/sextantdb/sextant/store/slot"

// Kind is the type of an Effect.
type Kind uint8

// The kinds of effects.
const (
	Write     Kind = iota + 1 // a command with keys, which may span slots if the source has one shard
	Keyspace                  // FLUSHALL, FLUSHDB or SWAPDB, for the keys in Slots only
	Library                   // a FUNCTION command, which several shards may repeat
	KeyGroups                 // Groups apply from here on
)

// Effect is one change of the data.
type Effect struct {
	Tick Tick
	Kind Kind
	DB   int
	Argv [][]byte
	Raw  []byte    // Argv in RESP
	Slot slot.Slot // of the first key of a Write

	Slots  *slot.Set
	Groups *slot.Groups // by which the source has hashed the keys
}

// Unit is an atomic part of a journal.
type Unit struct {
	End Cursor
	// Now is a tick that the primary has reached after the unit.
	Now Tick
	// Idle marks an empty unit at the end of the journal. Later writes belong to Now or a later tick.
	Idle bool

	// Effects yields the commands, with their keys hashed by the given groups. It is nil if there are none.
	Effects   func(*slot.Groups, func(*Effect) error) error
	Stamp     *Stamp
	Txn       TxnRecord
	GroupStep uint64
}

// TxnRecord is the part of a txn.Record that the rules need.
type TxnRecord struct {
	Intents   []TxnEntry `json:"intents"`
	Decisions []TxnEntry `json:"decisions"`
	Ended     []string   `json:"ended"`
	Aborted   bool       `json:"aborted"`
}

// TxnEntry is an intent or a decision.
type TxnEntry struct {
	ID     string      `json:"id"`
	Others []slot.Slot `json:"others"` // of a decision: a slot of each shard with an intent
}

// Journals provides the committed part of each shard's journal. A unit is valid until the next call for its shard.
type Journals interface {
	// Read returns the unit at a cursor, or an idle unit whose Now follows tick. Earlier units are not needed again.
	Read(shard string, at Cursor, tick Tick) (*Unit, error)
	// Peek returns a unit at or after the cursor of the last Read. It is never idle.
	Peek(shard string, at Cursor) (*Unit, error)
}

// GapError reports that the journals cannot continue a position, so that the archive needs a new base.
type GapError struct{ Shard, Reason string }

func (e *GapError) Error() string { return "the feed of shard " + e.Shard + " has a gap: " + e.Reason }
