package topology

import (
	"bytes"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// Receipts name the slots that a shard has received with all the keys of their former owner. They are stored with the shard's data
// and after the keys, so data that has a receipt also has the keys. Any key that the former owner has in such a slot has therefore
// come back from an older file. A value is immutable.
type Receipts struct {
	// Groups is the digest of the key groups for which the receipts hold.
	Groups uint64
	// From has the slots by former owner. No set is empty.
	From map[bus.ShardID]slot.Set
}

// Words returns the reply to CLUSTER LOCALSTATE RECEIPTS: pairs of a shard id and a range of slots.
func (r Receipts) Words() (words []string) {
	for _, shard := range slices.SortedFunc(maps.Keys(r.From), func(a, b bus.ShardID) int { return bytes.Compare(a[:], b[:]) }) {
		slots := r.From[shard]
		for _, span := range slots.Ranges() {
			words = append(words, shard.String(), span.String())
		}
	}
	return words
}

// ParseReceipts returns Receipts.From for the result of Words. It skips invalid pairs.
func ParseReceipts(words []string) map[bus.ShardID]slot.Set {
	from := map[bus.ShardID]slot.Set{}
	for i := 0; i+1 < len(words); i += 2 {
		shard, isID := bus.ParseNodeID(words[i])
		if span, isRange := slot.ParseRange(words[i+1]); isID && isRange {
			slots := from[shard]
			slots.AddRange(span)
			from[shard] = slots
		}
	}
	return from
}
