package bus

// The forms of a voter configuration.
const (
	// Protocol1 has up to seven voters with one vote each. It is the form of a new cluster's first voters, and of the state files
	// of release 0.1.0. An ordinary voter change replaces it.
	Protocol1 = 1
	// Protocol2 has weighted voters.
	Protocol2 = 2
)

// WeightedSet is a protocol 2 voter configuration. A message that carries one leaves its plain member list empty.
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
	BootID  uint64 // Header.Boot of the holder
	Stat    Stat   // the holder's replication position at its last renewal
	Site    uint64 // Header.Site of the holder
	Floor   int64  // LeaseReq.Floor of the last renewal
	Unused  int64  // keeps the position of a field that no supported release needs
}
