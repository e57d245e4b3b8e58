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

func encodeTransit(t *topology.Transit) *transitRecord {
	encode := func(s *slot.Set) (ranges []string) {
		for _, r := range s.Ranges() {
			ranges = append(ranges, r.String())
		}
		return ranges
	}
	return &transitRecord{Incoming: encode(&t.Incoming), Outgoing: encode(&t.Outgoing), MapVersion: t.MapVersion}
}

func (r *transitRecord) decode() (*topology.Transit, error) {
	t := &topology.Transit{MapVersion: r.MapVersion}
	for set, ranges := range map[*slot.Set][]string{&t.Incoming: r.Incoming, &t.Outgoing: r.Outgoing} {
		for _, text := range ranges {
			span, ok := slot.ParseRange(text)
			if !ok {
				return nil, fmt.Errorf("invalid migration record: slots %.50q", text)
			}
			set.AddRange(span)
		}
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

// ClearTransit forgets the slots in atomic migration on this node only, because its data is being replaced.
func (l *Ledger) ClearTransit() { l.transit.Store(nil) }
