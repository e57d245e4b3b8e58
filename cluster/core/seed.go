package core

import (
	"encoding/binary"
	"math"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Seed is a node's view of a cluster that other software has run so far.
type Seed struct {
	Self  bus.NodeID
	Epoch uint64
	Rows  []bus.Row       // one per node, Self included
	Open  []topology.Open // sorted by slot
}

// Records returns the durable state of a node that knows these members and their slot claims, and has no voters yet. From there
// the cluster forms like one built with CLUSTER MEET, and the claim with the greater epoch wins where two nodes' views differ.
func (s *Seed) Records() []topology.Record {
	m := newMachine(Config{}, 0)
	m.identity, m.marks.open = identity{self: s.Self, boot: 1, inc: 1, epoch: s.Epoch}, s.Open
	m.members.byID = map[bus.NodeID]*peer{}
	lowest := s.Self
	for _, row := range s.Rows {
		// A row from a more recent view replaces this one, and so does any row that the node itself announces.
		row.Ver, row.Inc = min(s.Epoch, math.MaxUint32-1)+1, 1
		p := &peer{row: row}
		m.members.nodes, m.members.byID[row.ID] = append(m.members.nodes, p), p
		if row.ID.Less(lowest) {
			lowest = row.ID
		}
	}
	m.me = m.members.byID[s.Self]
	// All members derive the same cluster id, so one that starts late is not taken for a node of another cluster.
	m.cluster = bus.ClusterID(binary.BigEndian.Uint64(lowest[:]) | 1)
	return m.Records()
}
