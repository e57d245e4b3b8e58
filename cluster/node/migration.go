package node

import (
	"github.com/sextantdb/sextant/cluster/internal/slots/transfer"
	"github.com/sextantdb/sextant/cluster/internal/txn/service"
	"github.com/sextantdb/sextant/cluster/migrate"
)

// migration is the state of slot migrations and transactions that travels with the data. Outside cluster mode it is the zero value.
type migration struct {
	*migrate.Ledger
	transfers  *transfer.Engine
	crossShard *service.Service
}

// apply applies a record from the replication stream or a data file.
func (m *migration) apply(record []byte, fromPrimary bool) error {
	if m.transfers == nil {
		return nil
	}
	if own, err := m.crossShard.Apply(record); own || err != nil {
		return err
	}
	return m.transfers.Apply(record, fromPrimary)
}

// load applies the record of an RDB file.
func (m *migration) load(record []byte) error { return m.apply(record, false) }

// replace installs the record of a full sync.
func (m *migration) replace(record []byte) error {
	if m.transfers == nil {
		return nil
	}
	m.crossShard.Clear()
	own, err := m.crossShard.Apply(record)
	if err != nil {
		return err
	}
	if own {
		record = nil // the primary has no migration state, so this node must drop its own
	}
	return m.transfers.Replace(record)
}

// clear forgets the state that belongs to the data.
func (m *migration) clear() {
	if m.transfers == nil {
		return
	}
	m.transfers.Clear()
	m.crossShard.Clear()
}

// Snapshot returns the record for a snapshot of the data, or nil. REQUIRES: all stripes are held.
func (m *migration) Snapshot() []byte {
	if m.crossShard == nil {
		return nil
	}
	return m.crossShard.Snapshot(m.Ledger.Snapshot())
}
