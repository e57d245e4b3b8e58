// Package topology is what one node holds the cluster for at one moment: an immutable View
// with its CLUSTER renderings, and the text form of the durable cluster state (nodes.conf).
// cluster/core makes Views, cluster/agent publishes them, routing reads them through one
// atomic load. It is pure; it must not know how a View came about, nor any RESP.
package topology

import (
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// State is the cluster state that clients see.
type State uint8

const (
	StateFail State = iota
	StateOK
)

func (s State) String() string {
	if s == StateOK {
		return "ok"
	}
	return "fail"
}

// Role of a node in its shard.
type Role uint8

const (
	RolePrimary Role = iota
	RoleReplica
)

func (r Role) String() string {
	if r == RoleReplica {
		return "slave"
	}
	return "master"
}

// Health of a node as this node sees it.
type Health uint8

const (
	Online  Health = iota
	Suspect        // "fail?"
	Failed         // "fail"
)

// Node is one line of CLUSTER NODES.
type Node struct {
	ID        bus.NodeID
	Shard     bus.ShardID
	IP        string
	Host      string
	Name      string         // what people call it; only for logs
	Zone      string         // availability-zone
	Client    bus.ClientAddr // applied by ForClient
	Port      uint16
	TLSPort   uint16
	CPort     uint16
	Role      Role
	Primary   bus.NodeID // of a replica; zero when unknown
	Health    Health
	Myself    bool
	Handshake bool
	NoAddr    bool
	NoFail    bool // cluster-replica-no-failover
	Witness   bool
	Voter     bool
	Linked    bool  // a bus connection is up
	PingMs    int64 // wall ms of the ping that awaits an answer, 0 when none
	PongMs    int64 // wall ms of the last sign of life
	HeardMs   int64 // the same moment on the clock of leases, 0 when none
	Epoch     uint64
	Offset    int64 // replication offset, as last heard
	Loading   bool
	Suspects  int // electors that suspect it (COUNT-FAILURE-REPORTS)
	// Ranges are the slots it owns, ascending and merged, nil for none; shared by successive Views
	// while nothing moves. SlotCount is how many slots they are.
	Ranges    []slot.Range
	SlotCount int
	// InSync is true if the running process is in its shard's in-sync set and its data is usable.
	InSync bool
	// FeatureLevel is the level that the node last announced.
	FeatureLevel bus.FeatureLevel
	// Endpoint is true if the node listens on a cluster endpoint port.
	Endpoint bool
	// Strict is true if the node has announced cluster-consistency strict.
	Strict bool
	// Leaving is true from the announcement of a graceful stop until the node runs again.
	Leaving bool
	// DiskStalled is true if the node has recently reported that it has waited for its disk for a node timeout.
	DiskStalled bool
	// Outdated is true if this node ignores the node, because that runs a release from which it cannot upgrade node by node.
	Outdated bool
}

// Owns reports whether n owns s.
func (n *Node) Owns(s slot.Slot) bool {
	i := sort.Search(len(n.Ranges), func(i int) bool { return n.Ranges[i].Last >= s })
	return i < len(n.Ranges) && n.Ranges[i].First <= s
}

// NoOwner marks an unassigned slot in a SlotTable.
const NoOwner = 0xffff

// SlotTable is the owner of each slot as an index into View.Nodes (the primary), NoOwner when
// nobody owns it. It is immutable and shared by successive Views while nothing moves.
type SlotTable [slot.Count]uint16

// Open is a slot in classic migration at this node.
type Open struct {
	Slot      slot.Slot
	Importing bool // true: Peer is the source; false: migrating, Peer is the target
	Peer      bus.NodeID
}

// Giving is where clients must not be sent by MOVED, because they would be sent back: to the owners of
// Ask they are sent by ASK, and for the slots of Hold, which their owner does not import, they are
// told to try again. Hold also has slots that are still this node's and about to be given away.
type Giving struct{ Ask, Hold slot.Set }

// Has reports whether s is being given.
func (g *Giving) Has(s slot.Slot) bool { return g != nil && (g.Ask.Has(s) || g.Hold.Has(s)) }

// View is the whole picture. Nothing in it changes after it was made.
type View struct {
	Self    bus.NodeID
	Cluster bus.ClusterID
	Nodes   []Node // sorted by id
	Me      int    // index of Self in Nodes
	Owner   *SlotTable
	// OpenSlots are sorted by slot; Opened holds the same for a quick test.
	OpenSlots []Open
	Opened    slot.Set
	// PrimaryOpen are, on a replica, the open slots of its primary, sorted by slot.
	PrimaryOpen []Open
	// Giving are slots that this node gives to another shard, or has given to one whose primary may not know
	// it yet; nil when there are none. It is shared by successive Views while nothing changes.
	Giving *Giving

	State  State
	Reason string // why the state is fail, "" when ok

	// Serving says whether this node may execute commands for the slots its shard owns: it
	// leads the shard and its register says so. The data path must also find its clock below
	// Effects.Lease. NotServing says why not.
	Serving    bool
	NotServing string
	// LeaseExpired says that this node leads its shard, and that the lease which it held has run out. A handover does not count.
	LeaseExpired bool
	// Incarnation is this node's own. Leading says that its data is the shard's: it is a primary,
	// and the one of record in this incarnation once there are records. Lease and handover do
	// not matter here.
	Incarnation uint64
	Leading     bool
	// IntactSince is the earliest epoch from which a leading node has every write of its shard.
	IntactSince uint64
	// Marker is what a leading node must append to its journal before any other write. It is zero unless the shard has a record.
	Marker bus.ShardMarker
	// Wait is why this node does not replace its shard's missing primary.
	Wait ElectionWait
	// FullCoverage and ReadsWhenDown repeat the two switches, so that routing needs one load.
	FullCoverage  bool
	ReadsWhenDown bool

	Role         Role
	Primary      int // index of my primary in Nodes; Me for a primary, -1 when unknown
	Shard        bus.ShardID
	CurrentEpoch uint64
	MyEpoch      uint64
	Size         int // primaries with slots
	VoterVer     uint64
	Voters       []bus.NodeID
	SlotVer      uint64
	Rec          bus.Rec // my shard's record, zero before there is one
	Assigned     int
	SlotsOK      int
	SlotsPFail   int
	SlotsFail    int
	Sent         [bus.Kinds]uint64
	Received     [bus.Kinds]uint64
	Refusals     []Refusal // named refusals with their last numbers, sorted by name

	Protocol      int   // cluster protocol in force
	VoterWeights  []int // by index of Voters
	MissingVoters []bus.NodeID
	HasQuorum     bool
	VotersSettled bool // the voter configuration matches the current roles
	// Complete is true if this process acts as the node, and has the voters, the slot map and the members of a formed cluster.
	Complete bool

	// FeatureLevel is the lowest level of any member, including members that are down.
	FeatureLevel bus.FeatureLevel
	// Strict is this node's cluster-consistency.
	Strict bool
	// Endpoints counts the members with Node.Endpoint.
	Endpoints int
}

// Refusal is a decision's "no" with its numbers.
type Refusal struct {
	Name   string
	Detail string
	Count  uint64
}

// Supports reports whether every member supports a feature level. The result becomes false again if a node of the previous
// release joins, or a member is rolled back.
func (v *View) Supports(level bus.FeatureLevel) bool { return v.FeatureLevel >= level }

// Find returns the index of id in v.Nodes.
func (v *View) Find(id bus.NodeID) (int, bool) {
	i := sort.Search(len(v.Nodes), func(i int) bool { return !v.Nodes[i].ID.Less(id) })
	return i, i < len(v.Nodes) && v.Nodes[i].ID == id
}

// OwnerOf returns the index of the primary that owns s; ok is false when nobody does.
func (v *View) OwnerOf(s slot.Slot) (node int, ok bool) {
	o := v.Owner[s&(slot.Count-1)]
	return int(o), o != NoOwner
}

// MyShardOwns reports whether s belongs to the shard this node is in.
func (v *View) MyShardOwns(s slot.Slot) bool {
	o := v.Owner[s&(slot.Count-1)]
	return o != NoOwner && int(o) == v.Primary
}

// OpenSlot returns the classic migration state of s.
func (v *View) OpenSlot(s slot.Slot) (Open, bool) {
	if !v.Opened.Has(s) {
		return Open{}, false
	}
	i := sort.Search(len(v.OpenSlots), func(i int) bool { return v.OpenSlots[i].Slot >= s })
	if i < len(v.OpenSlots) && v.OpenSlots[i].Slot == s {
		return v.OpenSlots[i], true
	}
	return Open{}, false
}

// Replicas returns the indexes of the replicas of the node with index primary.
func (v *View) Replicas(primary int) (out []int) {
	if primary < 0 || primary >= len(v.Nodes) {
		return nil
	}
	id := v.Nodes[primary].ID
	for i := range v.Nodes {
		if v.Nodes[i].Role == RoleReplica && v.Nodes[i].Primary == id && !v.Nodes[i].Handshake {
			out = append(out, i)
		}
	}
	return out
}
