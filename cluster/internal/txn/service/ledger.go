package service

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/metadata"
	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/store/slot"
)

// SectionName names the ledger in the shard's replicated metadata.
const SectionName = "units"

func encodeRecord(r *txn.Record) []byte {
	b, _ := json.Marshal(r) // cannot fail for these field types
	return b
}

func recordCommand(r *txn.Record) [][]byte { return metadata.Command(SectionName, encodeRecord(r)) }

func invalidSlots(home slot.Slot, others []slot.Slot) bool {
	return len(others) == 0 || max(home, slices.Max(others)) >= slot.Count
}

func invalidIntent(in *txn.Intent) bool {
	return in == nil || invalidSlots(in.Home, in.Slots) || slices.ContainsFunc(in.Calls, func(c txn.Call) bool { return c.DB < 0 || len(c.Argv) == 0 })
}

func invalidDecision(d *txn.Decision) bool { return d == nil || invalidSlots(d.Home, d.Others) }

// Apply implements metadata.Section.
func (s *Service) Apply(value []byte) error {
	var r txn.Record
	if err := json.Unmarshal(value, &r); err != nil {
		return fmt.Errorf("invalid record of cross-shard transactions: %w", err)
	}
	if slices.ContainsFunc(r.Intents, invalidIntent) || slices.ContainsFunc(r.Decisions, invalidDecision) {
		return fmt.Errorf("invalid record of cross-shard transactions: %.100s", value)
	}
	s.record(&r)
	return nil
}

func (s *Service) record(r *txn.Record) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.ledger.Apply(r)
}

// Clear implements metadata.Section.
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

// Snapshot implements metadata.Section.
func (s *Service) Snapshot() []byte {
	r := s.ledgerSnapshot()
	if len(r.Intents)+len(r.Decisions) == 0 {
		return nil
	}
	return encodeRecord(r)
}
