package bus

// Cluster protocol versions. Both use wire version 1: protocol 2 only appends fields.
const (
	// Protocol1 is the protocol of release 0.1.0: up to seven voters with one vote each.
	Protocol1 = 1
	// Protocol2 adds weighted voters, lease transfer and handover on shutdown.
	Protocol2 = 2
)

// WeightedSet is a protocol 2 voter configuration. A message that carries one leaves its
// plain member list empty, so a protocol 1 node ignores it instead of miscounting quorums.
type WeightedSet struct {
	_struct bool     `codec:",toarray"`
	Voters  []NodeID // sorted
	Weights []uint16 // by index of Voters
	Pinned  bool     // chosen by an operator
}

// LeaseState is a voter's volatile lease state, transferred to the next voter configuration.
type LeaseState struct {
	_struct bool `codec:",toarray"`
	Leases  []Lease
}

// Lease describes the leases of one shard that may still be running. Durations are
// nanoseconds from the moment the message was built.
type Lease struct {
	_struct bool `codec:",toarray"`
	Shard   ShardID
	Epoch   uint64 // no lease of a higher epoch was granted
	Left    int64  // remaining time of Holder's lease
	Unknown int64  // remaining time of leases whose holder the voter does not know
	Holder  NodeID
	Life    uint64 // Header.Boot of the holder
	Stat    Stat   // the holder's replication position at its last renewal
	Site    uint64 // Header.Site of the holder
	Floor   int64  // LeaseReq.Floor of the last renewal
	Age     int64  // time since the last renewal
}
