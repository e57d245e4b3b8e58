package bus

// Survey asks a voter or a node of a shard for a Report. It makes the receiver promise nothing.
type Survey struct {
	Shard ShardID
	// BootID is the sender's Header.Boot, and Seq counts the surveys of that process.
	BootID, Seq uint64
}

// Report answers a Survey. The Ping that carries it has the rows of the shard's other nodes. If the sender belongs to the
// shard, it read the Ping's Stat after the survey had arrived.
type Report struct {
	Survey Survey
	// Isolated is true if the sender reaches no quorum.
	Isolated bool
	// Copies are those of the shard's other nodes that the sender hears.
	Copies []Copy

	// The remaining fields come from the sender's register for the shard, if Voter is true.
	Voter  bool
	Rec    Rec      // the accepted record
	Leased bool     // a lease may be running
	Floor  Position // LeaseReq.Floor of the last renewal; zero if unknown
	Empty  bool     // the primary held no keys then
	// SlotsMoved is true if the shard's slots may have changed since the primary read Floor.
	SlotsMoved bool
	// Absences lists the shard's failed nodes that fell silent before that renewal.
	Absences []Absence
	// Cache and Needed repeat the Stat with which the primary of Rec last renewed its lease.
	Cache  bool
	Needed Position
}

// Absence says for how long a primary served without a node.
type Absence struct {
	ID       NodeID
	Duration int64 // in nanoseconds
}

// Copy is a node's description of its data, relayed by another node.
type Copy struct {
	Member Member
	Stat   Stat
}

// Exit announces that a primary has stopped serving and is about to end.
type Exit struct {
	Final Position // after its last write
	Saved bool     // its data files reach Final
}
