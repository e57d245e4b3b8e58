package node

import (
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
)

// shardMetadata is the state that a shard replicates and persists beside its keys. See metadata.Set.
type shardMetadata interface {
	Apply(record []byte, fromPrimary bool) error
	Replace(record []byte) error
	Snapshot() []byte
	Clear()
}

// noMetadata lets a standalone node load the files of a cluster member, whose migration state it ignores.
type noMetadata struct{}

func (noMetadata) Apply([]byte, bool) error { return nil }
func (noMetadata) Replace([]byte) error     { return nil }
func (noMetadata) Snapshot() []byte         { return nil }
func (noMetadata) Clear()                   {}

// migration gives replication and persistence, which are built before the mode, access to the mode's metadata.
type migration struct {
	metadata shardMetadata // immutable after newNode
}

// apply applies a record from the replication stream or a data file.
func (m *migration) apply(record []byte, fromPrimary bool) error {
	return m.metadata.Apply(record, fromPrimary)
}

// load applies the record of an RDB file.
func (m *migration) load(record []byte) error { return m.apply(record, false) }

// replace installs the record of a full sync.
func (m *migration) replace(record []byte) error { return m.metadata.Replace(record) }

// clear forgets the state that belongs to the data.
func (m *migration) clear() { m.metadata.Clear() }

// Snapshot returns the record for a snapshot of the data, or nil. REQUIRES: all stripes are held.
func (m *migration) Snapshot() []byte { return m.metadata.Snapshot() }

func standaloneMetadata(indexes metadata.Section) *metadata.Set {
	return metadata.New(noMetadata{}, metadata.Named{Name: catalog.SectionName, Section: indexes})
}
