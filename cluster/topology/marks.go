package topology

import "github.com/sextantdb/sextant/bus"

// Marks lists all open slots of a primary at one position of its replication stream.
type Marks struct {
	Primary    bus.NodeID
	Shard      bus.ShardID
	MapVersion uint64 // of the slot map that the primary had at that position
	Open       []Open // sorted by slot
}
