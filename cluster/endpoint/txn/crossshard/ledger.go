package crossshard

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

// This file stores the shard's ledger, its unfinished intents and decisions, as a section of the replicated metadata.
// Each change is a txn.Record in the journal, so a promoted replica or a restarted primary can complete the units.

// SectionName names the ledger in the shard's replicated metadata.
const SectionName = "units"

func encodeRecord(r *txn.Record) []byte {
	if len(r.Intents) == 1 && r.Intents[0].Env == nil && len(r.Decisions)+len(r.Ended) == 0 {
		return encodeIntent(r.Intents[0])
	}
	b, _ := json.Marshal(r) // cannot fail for these field types
	return b
}

// encodeIntent encodes the most frequent large record without reflection.
func encodeIntent(in *txn.Intent) []byte {
	b := make([]byte, 0, 160+48*len(in.Calls)+int(txn.Size(in.Calls))*4/3)
	separate := func(i int) {
		if i > 0 {
			b = append(b, ',')
		}
	}
	b = fmt.Appendf(b, `{"intents":[{"id":"%s","home":%d,"time":%d,"proto":%d,"limit":%d,"slots":[`, in.ID, in.Home, in.NowMs, in.Proto, in.LateReadBytes)
	for i, s := range in.Slots {
		separate(i)
		b = strconv.AppendInt(b, int64(s), 10)
	}
	b = append(b, `],"calls":[`...)
	for i, c := range in.Calls {
		separate(i)
		b = append(strconv.AppendInt(append(b, `{"db":`...), int64(c.DB), 10), `,"argv":[`...)
		for k, arg := range c.Argv {
			separate(k)
			b = append(base64.StdEncoding.AppendEncode(append(b, '"'), arg), '"')
		}
		b = append(b, "]}"...)
	}
	return append(b, "]}]}"...)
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
	if len(r.Intents)+len(r.Decisions) > 0 {
		s.ledger.lastWrite = time.Now()
	}
}

// warnFor is how long a write counts for the warnings about durability.
const warnFor = time.Hour

// HasWritten reports whether this node has stored a part of a write to several shards within the last hour.
func (s *Service) HasWritten() bool {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return time.Since(s.ledger.lastWrite) < warnFor
}

// MayHaveMovedValue reports whether this node has coordinated a write to several shards within the last hour that may have moved a
// value between them.
func (s *Service) MayHaveMovedValue() bool { return s.now() < time.Duration(s.movedUntil.Load()) }

// mayMoveValue is false for reads, and for DEL, UNLINK and MSET, which treat each key by itself.
func mayMoveValue(c plan.Command) bool {
	return c.Cmd.Flags&(command.Write|command.RunsScript) != 0 && !c.Cmd.Dist.Has(dist.Relaxable)
}

// Clear implements metadata.Section.
func (s *Service) Clear() {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.ledger.Ledger = txn.Ledger{}
}

// Discard drops all units and releases their slots, because this node has left their shard. Clear is not enough on a primary, whose
// participant has its own copy of the ledger. Discard returns the command that ends the units in the AOF, or nil if there were none.
// REQUIRES: all stripes are held.
func (s *Service) Discard() [][]byte {
	dropped := s.ledgerSnapshot()
	s.Clear()
	if t := s.term.Load(); t != nil {
		s.SetTerm(0)
		s.SetTerm(t.number)
	}
	var ended []txn.ID
	for _, in := range dropped.Intents {
		ended = append(ended, in.ID)
	}
	for _, d := range dropped.Decisions {
		ended = append(ended, d.ID)
	}
	if len(ended) == 0 {
		return nil
	}
	return recordCommand(&txn.Record{Ended: ended})
}

// HasIntents reports whether the shard has prepared a unit that has not ended.
func (s *Service) HasIntents() bool {
	intents, _ := s.ledgerLen()
	return intents > 0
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
