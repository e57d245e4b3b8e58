package migrate

import (
	"encoding/json"
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// record is one change to a shard's migration state, as stored in the replication stream, the append-only file and RDB files.
// docs/internals/formats.md specifies the format. Readers ignore fields they do not know.
type record struct {
	Writer   string          `json:"writer"`
	Marks    *marksRecord    `json:"marks,omitempty"`
	Transit  *transitRecord  `json:"transit,omitempty"`
	Receipts *receiptsRecord `json:"receipts,omitempty"`
	// Changes to the set of unconfirmed keys, applied in this order.
	Reset  bool     `json:"reset,omitempty"`
	Add    [][]byte `json:"add,omitempty"`
	Remove [][]byte `json:"remove,omitempty"`
	// The same for databases other than 0, by number.
	AddIn    map[int][][]byte `json:"add_in,omitempty"`
	RemoveIn map[int][][]byte `json:"remove_in,omitempty"`
}

// keyNames are keys by database.
type keyNames = map[int][][]byte

// withKeys sets the keys to add and to remove. It takes ownership of the maps.
func (r record) withKeys(add, remove keyNames) *record {
	r.Add, r.AddIn, r.Remove, r.RemoveIn = add[0], add, remove[0], remove
	delete(add, 0)
	delete(remove, 0)
	return &r
}

type marksRecord struct {
	Shard      string     `json:"shard"`
	MapVersion uint64     `json:"map_version"`
	Open       []openSpan `json:"open"`
}

// openSpan is a run of consecutive slots with the same mark.
type openSpan struct {
	First     slot.Slot `json:"first"`
	Last      slot.Slot `json:"last"`
	Importing bool      `json:"importing,omitempty"`
	Peer      string    `json:"peer"`
}

func (r *record) encode() []byte {
	b, _ := json.Marshal(r) // cannot fail for these field types
	return b
}

func encodeMarks(m *topology.Marks) *marksRecord {
	r := &marksRecord{Shard: m.Shard.String(), MapVersion: m.MapVersion}
	var next topology.Open // the mark that would extend the last span
	for i, o := range m.Open {
		if i == 0 || o != next {
			r.Open = append(r.Open, openSpan{First: o.Slot, Importing: o.Importing, Peer: o.Peer.String()})
		}
		r.Open[len(r.Open)-1].Last = o.Slot
		next = o
		next.Slot++
	}
	return r
}

// decode parses and validates a record. marks is nil if it has none.
func decode(b []byte) (r record, marks *topology.Marks, err error) {
	if err := json.Unmarshal(b, &r); err != nil {
		return r, nil, fmt.Errorf("invalid migration record: %w", err)
	}
	if r.Marks == nil {
		return r, nil, nil
	}
	primary, primaryOK := bus.ParseNodeID(r.Writer)
	shard, shardOK := bus.ParseNodeID(r.Marks.Shard)
	if !primaryOK || !shardOK {
		return r, nil, fmt.Errorf("invalid migration record: writer %.50q, shard %.50q", r.Writer, r.Marks.Shard)
	}
	marks = &topology.Marks{Primary: primary, Shard: shard, MapVersion: r.Marks.MapVersion}
	var next slot.Slot
	for _, span := range r.Marks.Open {
		peer, ok := bus.ParseNodeID(span.Peer)
		if !ok || span.First < next || span.Last < span.First || span.Last >= slot.Count {
			return r, nil, fmt.Errorf("invalid migration record: slots %d-%d, peer %.50q", span.First, span.Last, span.Peer)
		}
		for next = span.First; next <= span.Last; next++ {
			marks.Open = append(marks.Open, topology.Open{Slot: next, Importing: span.Importing, Peer: peer})
		}
	}
	return r, marks, nil
}
