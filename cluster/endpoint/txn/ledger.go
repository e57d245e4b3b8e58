package txn

import (
	"errors"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

var errBadID = errors.New("invalid unit id")

// Intent is a shard's promise to run Calls if the home decides the unit. It is immutable.
type Intent struct {
	ID    ID          `json:"id"`
	Home  slot.Slot   `json:"home"`
	Slots []slot.Slot `json:"slots"`
	NowMs int64       `json:"time"`
	Proto int         `json:"proto"`
	Calls []Call      `json:"calls"`
	// Env is nil unless Calls include a script.
	Env *ScriptEnv `json:"env,omitempty"`
	// LateReadBytes is that of Limits.
	LateReadBytes int64 `json:"limit,omitempty"`
}

func (in *Intent) size() int64 { return Size(in.Calls) + in.Env.size() }

// Decision records that the home has run its part of a unit. It is immutable.
type Decision struct {
	ID     ID          `json:"id"`
	Home   slot.Slot   `json:"home"`
	Others []slot.Slot `json:"others"`
}

// Record is one change to a Ledger. docs/internals/formats.md specifies the encoding.
type Record struct {
	Intents   []*Intent   `json:"intents,omitempty"`
	Decisions []*Decision `json:"decisions,omitempty"`
	// Ended units have neither an intent nor a decision on this shard any more.
	Ended []ID `json:"ended,omitempty"`
	// Aborted tells the archive feed that an intent has ended without running.
	Aborted bool `json:"aborted,omitempty"`
}

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	var ok bool
	*id, ok = ParseID(string(text))
	if !ok {
		return errBadID
	}
	return nil
}

// Ledger is the state that a shard replicates and persists with its data. The zero value is empty.
type Ledger struct {
	intents   map[ID]*Intent
	decisions map[ID]*Decision
}

// Apply applies r. Applying a record twice in a row has no further effect.
func (l *Ledger) Apply(r *Record) {
	if l.intents == nil {
		l.intents, l.decisions = map[ID]*Intent{}, map[ID]*Decision{}
	}
	for _, in := range r.Intents {
		l.intents[in.ID] = in
	}
	for _, d := range r.Decisions {
		l.decisions[d.ID] = d
	}
	for _, id := range r.Ended {
		delete(l.intents, id)
		delete(l.decisions, id)
	}
}

// Len returns the number of intents and of decisions.
func (l *Ledger) Len() (intents, decisions int) { return len(l.intents), len(l.decisions) }

// Snapshot returns the record that rebuilds the ledger, in the order of the ids.
func (l *Ledger) Snapshot() *Record {
	return &Record{Intents: sorted(l.intents), Decisions: sorted(l.decisions)}
}

func sorted[V any](m map[ID]V) (values []V) {
	for _, id := range slices.SortedFunc(maps.Keys(m), ID.compare) {
		values = append(values, m[id])
	}
	return values
}
