package clustermode

import (
	"github.com/sextantdb/sextant/cluster/endpoint/txn/crossshard"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
)

// newMetadata lists the sections of a shard's replicated metadata.
func newMetadata(transfers *transfer.Engine, transactions *crossshard.Service, groups, move, stamps, positions, indexes metadata.Section) *metadata.Set {
	return metadata.New(transfers,
		metadata.Named{Name: crossshard.SectionName, Section: transactions},
		metadata.Named{Name: keygroup.SectionName, Section: groups},
		metadata.Named{Name: keygroup.MoveSectionName, Section: move},
		metadata.Named{Name: cut.SectionName, Section: stamps},
		metadata.Named{Name: standby.SectionName, Section: positions},
		metadata.Named{Name: catalog.SectionName, Section: indexes},
	)
}
