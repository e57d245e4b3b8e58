package migrate

import (
	"fmt"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// transitRecord is a whole topology.Transit, as ranges such as "0-499".
type transitRecord struct {
	Incoming []string `json:"incoming,omitempty"`
	Outgoing []string `json:"outgoing,omitempty"`

	MapVersion uint64 `json:"map_version,omitempty"`
}

func encodeRanges(s *slot.Set) (ranges []string) {
	for _, r := range s.Ranges() {
		ranges = append(ranges, r.String())
	}
	return ranges
}

func decodeRanges(ranges []string) (set slot.Set, _ error) {
	for _, text := range ranges {
		span, ok := slot.ParseRange(text)
		if !ok {
			return set, fmt.Errorf("invalid migration record: slots %.50q", text)
		}
		set.AddRange(span)
	}
	return set, nil
}

func encodeTransit(t *topology.Transit) *transitRecord {
	return &transitRecord{Incoming: encodeRanges(&t.Incoming), Outgoing: encodeRanges(&t.Outgoing), MapVersion: t.MapVersion}
}

func (r *transitRecord) decode() (t *topology.Transit, err error) {
	t = &topology.Transit{MapVersion: r.MapVersion}
	if t.Incoming, err = decodeRanges(r.Incoming); err != nil {
		return nil, err
	}
	if t.Outgoing, err = decodeRanges(r.Outgoing); err != nil {
		return nil, err
	}
	return t, nil
}

var noTransit topology.Transit

// Transit returns the slots in atomic migration. The result is immutable.
func (l *Ledger) Transit() *topology.Transit {
	if t := l.transit.Load(); t != nil {
		return t
	}
	return &noTransit
}

// WriteTransit replaces the slots in atomic migration and adds the record to e. REQUIRES: all stripes are held.
func (l *Ledger) WriteTransit(e *journal.Effects, t *topology.Transit) {
	l.transit.Store(t)
	r := record{Writer: l.self(), Transit: encodeTransit(t)}
	e.Append(0, rdb.MigrationCommand(r.encode())...)
}

// ClearSlots forgets the slots in atomic migration and the receipts on this node only, because its data is being replaced.
func (l *Ledger) ClearSlots() {
	l.transit.Store(nil)
	l.receipts.Store(nil)
}
