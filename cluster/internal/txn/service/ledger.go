package service

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// The ledger travels in the shard's migration records, which already reach the replicas, the AOF and RDB files.

// envelope is the part of a migration record that belongs to this package. Units is always the first field.
type envelope struct {
	Units *txn.Record `json:"units"`
	// Writer is present if the record also has migration state.
	Writer *string `json:"writer,omitempty"`
}

var envelopePrefix = []byte(`{"units":`)

func encodeRecord(r *txn.Record) []byte {
	b, _ := json.Marshal(envelope{Units: r}) // cannot fail for these field types
	return b
}

func recordCommand(r *txn.Record) [][]byte { return rdb.MigrationCommand(encodeRecord(r)) }

// decodeRecord returns the zero value for a migration record that says nothing about units.
func decodeRecord(encoded []byte) (e envelope, err error) {
	if !bytes.HasPrefix(encoded, envelopePrefix) {
		return e, nil
	}
	if err := json.Unmarshal(encoded, &e); err != nil {
		return envelope{}, fmt.Errorf("invalid record of cross-shard transactions: %w", err)
	}
	if r := e.Units; r != nil && (slices.ContainsFunc(r.Intents, invalidIntent) || slices.ContainsFunc(r.Decisions, invalidDecision)) {
		return envelope{}, fmt.Errorf("invalid record of cross-shard transactions: %.100s", encoded)
	}
	return e, nil
}

func invalidSlots(home slot.Slot, others []slot.Slot) bool {
	return len(others) == 0 || max(home, slices.Max(others)) >= slot.Count
}

func invalidIntent(in *txn.Intent) bool {
	return in == nil || invalidSlots(in.Home, in.Slots) || slices.ContainsFunc(in.Calls, func(c txn.Call) bool { return c.DB < 0 || len(c.Argv) == 0 })
}

func invalidDecision(d *txn.Decision) bool { return d == nil || invalidSlots(d.Home, d.Others) }

// Apply applies a migration record from the primary or from a data file. It reports whether the record has no other content, as
// all have except snapshots.
func (s *Service) Apply(encoded []byte) (own bool, err error) {
	e, err := decodeRecord(encoded)
	if e.Units != nil {
		s.record(e.Units)
	}
	return e.Units != nil && e.Writer == nil, err
}

func (s *Service) record(r *txn.Record) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.ledger.Apply(r)
}

// Clear empties the ledger on this node only, because its data is being replaced.
func (s *Service) Clear() {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.ledger.Ledger = txn.Ledger{}
}

func (s *Service) ledgerLen() (intents, decisions int) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.ledger.Len()
}

func (s *Service) ledgerSnapshot() *txn.Record {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.ledger.Snapshot()
}

// Snapshot adds the ledger to the snapshot of the migration state, which may be nil. REQUIRES: all stripes are held.
func (s *Service) Snapshot(migration []byte) []byte {
	r := s.ledgerSnapshot()
	if len(r.Intents)+len(r.Decisions) == 0 {
		return migration
	}
	own := encodeRecord(r)
	if len(migration) == 0 {
		return own
	}
	own[len(own)-1] = ',' // joins the two JSON objects
	return append(own, migration[1:]...)
}
