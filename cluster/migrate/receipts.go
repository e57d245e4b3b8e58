package migrate

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// receiptsRecord is a whole topology.Receipts.
type receiptsRecord struct {
	Groups    uint64              `json:"groups,string"`
	From      map[string][]string `json:"from"`
	Histories map[string]string   `json:"histories,omitempty"`
}

func encodeReceipts(receipts topology.Receipts) *receiptsRecord {
	r := &receiptsRecord{Groups: receipts.Groups, From: map[string][]string{}, Histories: map[string]string{}}
	for shard, slots := range receipts.From {
		r.From[shard.String()] = encodeRanges(&slots)
	}
	for shard, history := range receipts.Histories {
		r.Histories[shard.String()] = history.String()
	}
	return r
}

func (r *receiptsRecord) decode() (*topology.Receipts, error) {
	receipts := &topology.Receipts{Groups: r.Groups, From: map[bus.ShardID]slot.Set{}, Histories: map[bus.ShardID]topology.History{}}
	for id, ranges := range r.From {
		shard, ok := bus.ParseNodeID(id)
		if !ok {
			return nil, fmt.Errorf("invalid migration record: shard %.50q", id)
		}
		slots, err := decodeRanges(ranges)
		if err != nil {
			return nil, err
		}
		receipts.From[shard] = slots
		if history, known := r.Histories[id]; known {
			receipts.Histories[shard] = topology.ParseHistory(history)
		}
	}
	return receipts, nil
}

// Receipts returns the stored receipts.
func (l *Ledger) Receipts() topology.Receipts {
	if r := l.receipts.Load(); r != nil {
		return *r
	}
	return topology.Receipts{}
}

// WriteReceipts replaces the receipts and adds the record to e. REQUIRES: a stripe is held, so that no snapshot begins.
func (l *Ledger) WriteReceipts(e *journal.Effects, receipts topology.Receipts) {
	l.receipts.Store(&receipts)
	r := record{Writer: l.self(), Receipts: encodeReceipts(receipts)}
	e.Append(0, rdb.MigrationCommand(r.encode())...)
}
