package topology

import (
	"bytes"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Receipts name the slots that a shard has received with all the keys of their former owner. They are stored with the shard's data
// and after the keys, so data that has a receipt also has the keys. A value is immutable.
type Receipts struct {
	// Groups is the digest of the key groups for which the receipts hold.
	Groups uint64
	// From has the slots by former owner. No set is empty.
	From map[bus.ShardID]slot.Set
	// Histories has, for some shards of From, a history at whose end that shard had no key in those slots.
	Histories map[bus.ShardID]History
}

// Stale returns the slots in which the primary of shard, with the lineage l, has only keys that are older than their move.
func (r Receipts) Stale(shard bus.ShardID, l *Lineage) (stale slot.Set) {
	if !r.Histories[shard].Contains(l.History.Origin) {
		return stale
	}
	received := r.From[shard]
	for s := range l.Inherited.All {
		if received.Has(s) {
			stale.Add(s)
		}
	}
	return stale
}

// Words returns the reply to CLUSTER LOCALSTATE RECEIPTS: pairs of a shard id and either a history or a range of slots.
func (r Receipts) Words() (words []string) {
	for _, shard := range slices.SortedFunc(maps.Keys(r.From), func(a, b bus.ShardID) int { return bytes.Compare(a[:], b[:]) }) {
		if history, known := r.Histories[shard]; known {
			words = append(words, shard.String(), history.String())
		}
		slots := r.From[shard]
		for _, span := range slots.Ranges() {
			words = append(words, shard.String(), span.String())
		}
	}
	return words
}

// ParseReceipts reads the result of Words, which lacks Groups. It skips invalid pairs.
func ParseReceipts(words []string) Receipts {
	r := Receipts{From: map[bus.ShardID]slot.Set{}, Histories: map[bus.ShardID]History{}}
	for i := 0; i+1 < len(words); i += 2 {
		shard, isID := bus.ParseNodeID(words[i])
		span, isRange := slot.ParseRange(words[i+1])
		switch history := ParseHistory(words[i+1]); {
		case isID && isRange:
			slots := r.From[shard]
			slots.AddRange(span)
			r.From[shard] = slots
		case isID && history != History{}:
			r.Histories[shard] = history
		}
	}
	return r
}
