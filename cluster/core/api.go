package core

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Mono is the driver's suspend-proof monotonic clock (CLOCK_BOOTTIME) in nanoseconds. It
// has no zero of its own; the machine only compares and adds.
type Mono int64

const (
	Millisecond Mono = 1e6
	Second      Mono = 1e9
)

// Never is the lease deadline of a node that needs none (no voter set yet).
const Never Mono = 1<<63 - 1

// Config is immutable after New, except for what Reconfigure replaces.
type Config struct {
	// Seed feeds the machine's own generator: ids of a fresh node, jitter, peer choice. The
	// same Config, boot state and inputs give the same effects, byte for byte. In production
	// draw it from the system's random source at each start.
	Seed uint64

	// What others are told. IP may be empty until a peer tells us our address.
	IP string
	// BoundIP is the only address that the node listens on, or "". A new node takes it as its own until its peers see another,
	// as they do behind NAT.
	BoundIP string
	Host    string
	Port    uint16
	TLSPort uint16
	CPort   uint16         // bus port
	Name    string         // cluster-announce-human-nodename, for logs
	Zone    string         // availability-zone
	Client  bus.ClientAddr // cluster-announce-client-*

	NodeTimeout  Mono // T; default 15 s
	DriftPPM     int64
	NoFailover   bool // cluster-replica-no-failover
	Witness      bool // cluster-witness
	Endpoint     bool // cluster-endpoint-port or its TLS twin is set; fixed
	FullCoverage bool // cluster-require-full-coverage
	ReadsDown    bool // cluster-allow-reads-when-down
	// ReplicaMigration is cluster-allow-replica-migration, MigrationBarrier its reserve.
	ReplicaMigration bool
	MigrationBarrier int
	// MaxDataAge is for how long a replica may have been without its living primary's stream and still stand for
	// election by itself (cluster-replica-validity-factor). 0: any time.
	MaxDataAge Mono
	// Strict is cluster-consistency strict: see insync.go. AckTimeout is how long a replica may keep a reply waiting
	// before it leaves the set (cluster-strict-ack-timeout); 0: min(T/4, 500 ms).
	Strict     bool
	AckTimeout Mono
	// AutoVoters lets the machine change the voter set by itself (cluster-voters auto).
	AutoVoters bool
	// Seeded is true with cluster-seeds: the node then proposes the first voter set only after AdminFound. See seeded.go.
	Seeded bool
	// ClusterName must be equal on two nodes for one to join the other.
	ClusterName string
	// MeshLimit is the number of nodes up to which everyone pings everyone. Default 64.
	MeshLimit int
	// HandoverTimeout is cluster-manual-failover-timeout. Default 5 s.
	HandoverTimeout Mono
	// BanTime is cluster-blacklist-ttl. Default 60 s.
	BanTime Mono

	// Site is Header.Site. 0 means that this process can prove nothing about its predecessor, and does not check for it.
	Site uint64
	// AsyncSaves says that the driver keeps stepping during a save and reports its end with InPersisted.
	AsyncSaves bool

	// Omit switches protocol rules off. Only tests and the simulator set it: each rule has a test that fails without it.
	Omit Rule
}

// DefaultConfig returns the values redis.conf documents.
func DefaultConfig() Config {
	return Config{
		NodeTimeout: 15 * Second, DriftPPM: 10000, FullCoverage: true, ReplicaMigration: true,
		MigrationBarrier: 1, MaxDataAge: 160 * Second, AutoVoters: true, MeshLimit: 64,
	}
}

// Boot is what a start begins with.
type Boot struct {
	// State is what topology.Decode returned; nil or Fresh for a first start.
	State *topology.Loaded
	// DataComplete says that the data set on disk is proven to hold everything this node ever
	// acknowledged (clean shutdown, or a log that was always fsynced). Without the proof the
	// node comes back as a new incarnation and cannot lead on the strength of its old one.
	DataComplete bool
	Local        Local
	WallMs       int64
	// RestoredFrom is not 0 if this node was a primary at its clean shutdown and its data files have
	// been replaced since. It is the epoch in which the node led then.
	RestoredFrom uint64
	// LedIn is the same epoch if the data files have not been replaced.
	LedIn uint64
}

// InputKind says what happened.
type InputKind uint8

const (
	InTick       InputKind = iota // the clock reached Effects.Wake (or any time)
	InMsg                         // Msg came in on a link that is authenticated as From
	InLinkUp                      // a control connection to From stands; Addr when it was dialed by address
	InLinkDown                    // the last control connection to From is gone
	InAdmin                       // an operator's command
	InLocal                       // the data side reports; send it on change and at least 10 times a second
	InPersisted                   // Effects.Save with Tok is durable (only needed by drivers that save asynchronously)
	InReconfig                    // Config replaces the changeable parts of the configuration
	InIgnored                     // Msg came in and is counted, and that is all: DEBUG has made this node deaf to it
	InPing                        // ping From now, unless the last ping to it is recent
	InSaveFailed                  // no save will complete any more; the driver ends the process unless Machine.Leaving
)

// Input is one thing that happened.
type Input struct {
	Kind InputKind
	// WallMs is the wall clock in ms. It is only shown (ping-sent, pong-recv), never decided by.
	WallMs int64
	From   bus.NodeID
	// Addr is the other end's ip as the link sees it. It lets a node learn its own and others'
	// addresses when nothing is announced.
	Addr   string
	Msg    *bus.Msg
	Admin  *Admin
	Local  *Local
	Tok    uint64
	Config *Config
}

// Local is the data side's report.
type Local struct {
	ReplID  bus.ReplID
	ReplID2 bus.ReplID
	Second  int64
	Offset  int64
	Keys    int64 // keys in all databases
	Empty   bool  // nothing stored and nothing to load
	Loading bool
	// Replica: LinkUp says the replication link to the node's primary is up; Synced that a
	// whole copy of that primary's data is held (first full sync done, or partial accepted).
	LinkUp bool
	Synced bool
	// Diverged is true on a replica that has failed to apply a command. Synced is then false, and Offset is before that command.
	Diverged bool
	// Promised is the offset that a replica has acknowledged but not applied yet, or 0. It has Marker as far as it is committed.
	Promised int64
	// Primary: Paused repeats the token of the Pause now in force, 0 when writes flow. Offset
	// must have been read after the last write before the pause.
	Paused uint64
	// InSync repeats the token of the Effects.InSync in force; bit i of Caught and Late is about its member i.
	// Caught: it holds all that any reply has told, also before this node led. Late: see InSync.
	InSync       uint64
	Caught, Late uint64
	// SlowCommit is true while a member has delayed a commit for a quarter of InSync.AckTimeout.
	SlowCommit bool
	// Silent is how long the data path has not answered its watchdog: event loops that hang, a
	// stripe that is not let go. The bus has goroutines of its own and would keep a lease that
	// nobody can serve under.
	Silent Mono
	// DiskWait is the age of the oldest unfinished call on the data files or the state file.
	DiskWait Mono
	// AOFDelay is how long replies have been waiting for a write to the AOF.
	AOFDelay Mono
	// Starting is true while the data files are loaded at startup. The node votes, but does not serve.
	Starting bool
	// CannotPersist is true while a disk error makes the node refuse writes.
	CannotPersist bool
	// Truncated is true if the data files were cut short, which rules out a restore.
	Truncated bool
	// Unchanged repeats RoleChange.Unchanged until this primary's first write.
	Unchanged uint64
	// Positioned, with Starting, says that ReplID and Offset are where the data files end.
	Positioned bool
	// Damaged is true while the copy is unusable. The node is not elected, and waits for a full sync.
	Damaged bool
	// Lost is bus.Stat.Lost.
	Lost int64
	// SharedPending is the first voter version that the shared state has yet to follow, or 0 if it depends on no voters.
	// Departures wait while that version or a later one is in force.
	SharedPending uint64
	// Unarchived keeps the node in a shard that has lost its last slot, because an archive still needs that shard's journal.
	Unarchived bool
	// FullSync is true while a replica receives a full copy.
	FullSync bool
	// Handshaking is true while a replica is connected to its primary, and waits for a sync to begin.
	Handshaking bool
	// Shard is RoleChange.Shard of the last role that the data side has taken; zero if unknown.
	Shard bus.ShardID
	// Floor is bus.LeaseReq.Floor.
	Floor int64
	// LastWrite is the offset after this primary's last write, whether or not that is committed.
	LastWrite int64
	// Marker is the last marker at or before Offset or, with Damaged, Lost.
	Marker bus.ShardMarker
	// Unsaved is true while this node keeps data files and they do not durably reach Marker.
	Unsaved bool
	// UnmarkedFiles is true while a restart would load data that was saved without a marker, as by releases up to 0.3.0.
	UnmarkedFiles bool
	// Attached counts the live replication connections that may come from nodes of the shard, including those in a full sync.
	Attached int
	// Cache is true if the node has neither save points nor an AOF. FilesEnd is where a file ends that it has nevertheless, as
	// from SAVE or a full sync.
	Cache    bool
	FilesEnd bus.Position
	// Moving is true if slots or key groups are being moved, or the key groups have changed since the previous report.
	Moving bool
}

// Effects is what must happen now, in field order.
type Effects struct {
	// Save must be durable before anything below leaves, but for Early envelopes: a vote that a crash forgets is a
	// double vote. Append the records to the state file and fsync, or begin a new generation
	// when All is set.
	Save *Save
	// InSync, when not nil, says who must have a write before its reply leaves. It is in force when the next field is looked at: what
	// an earlier one allowed must not hold for a new epoch.
	InSync *InSync
	// Lease is the deadline on the driver's clock after which this node must not execute
	// commands on slots of its shard. The data path compares per batch. Never: no lease needed.
	Lease Mono
	// Tenure changes whenever the conditions of serving do. While it equals that of the last
	// performed Effects, Lease may be applied ahead of pending saves. 0 equals nothing.
	Tenure uint64
	// View, when not nil, replaces the published one.
	View *topology.View
	// Role, when not nil, is what the data side must be from now on.
	Role *RoleChange
	// Pause, when not nil, stops or releases client writes, for a handover or because the primary must leave.
	Pause *Pause
	// HangUp: close all connections. Another process is this node, and others should find it.
	HangUp bool
	// Peers, when not nil, replaces the set of nodes to keep control connections to.
	Peers []Peer
	// Send is ordered by receiver, then as the machine said it. Messages to a node without
	// a connection are dropped: the machine repeats what matters.
	Send []Envelope
	// Events are for the log, metrics and tests.
	Events []Event
	// Replies answer admin inputs, possibly of earlier steps.
	Replies []AdminReply
	// Sample asks for an InLocal at once, without waiting for Save. The data side must be read after this step.
	Sample bool
	// Wake is the earliest deadline: call Step with InTick then.
	Wake Mono
}

// Save is a change of the durable state.
type Save struct {
	Tok uint64
	All bool // Records are the whole state: start a new generation
	// Lazy: write now, fsync within a second or with the next Save that is not lazy. Nothing that
	// leaves this node depends on it: news that others can tell again, marks of open slots.
	Lazy    bool
	Records []topology.Record
}

// RoleChange tells the data side what to be.
type RoleChange struct {
	Role topology.Role
	// Primary and its address, when a replica knows them. Zero: follow nobody and keep the
	// data; the primary of record has restarted without its data, or this node has.
	Primary bus.NodeID
	// PrimaryInc is the incarnation whose data may be copied. The replication link must ask for
	// it and refuse another: the bus may hear of a restart later than the link does (H5).
	PrimaryInc uint64
	IP         string
	Port       uint16
	TLSPort    uint16
	Shard      bus.ShardID
	Epoch      uint64
	// Promoted: this node was a replica and leads now: keep the data, shift the replid.
	Promoted bool
	// Unchanged, with Promoted, is an epoch after which the shard has accepted no write; 0 = unknown.
	Unchanged uint64
	// Flush: drop the data (CLUSTER RESET of a replica).
	Flush bool
	// FlushFiles extends Flush to the data files.
	FlushFiles bool
}

// Pause of client writes. Tok 0 releases.
type Pause struct {
	Tok uint64
	// Urgent says that the pause depends on no pending save. It may overtake them, and then replaces every Pause that waits.
	Urgent bool
}

// InSync is who, besides this primary, must acknowledge a commit: in strict mode every write. A strict node that has not
// been told any must not answer at all as a primary.
type InSync struct {
	Tok        uint64
	Members    []bus.Member // at most maxInSync
	Sure       int          // so many of them may lead next, whatever becomes of records under way
	AckTimeout Mono         // a member that keeps a reply waiting for longer is late
}

// Peer is a node to be connected with. Connections are two-way: one control connection a
// pair is enough, whoever dialed it.
type Peer struct {
	ID    bus.NodeID // zero: a MEET by address, any id may answer
	IP    string
	Host  string
	CPort uint16
	// MembersOnly, with a zero ID, searches for known nodes instead of meeting a new one.
	MembersOnly bool
}

// Envelope is one message on its way. To is zero for a message to a MEET address.
type Envelope struct {
	To    bus.NodeID
	IP    string
	CPort uint16
	Msg   *bus.Msg
	// Early: nothing in it depends on Save. It may leave while Save is being made durable, so that
	// the receiver's fsync and this node's run at the same time.
	Early bool
	// Urgent messages depend on no pending save, and may overtake earlier ones. See Config.AsyncSaves.
	Urgent bool
}

// AdminKind names an operator's command.
type AdminKind uint8

const (
	AdminMeet AdminKind = iota
	AdminForget
	AdminReplicate
	AdminAddSlots // also ADDSLOTSRANGE
	AdminDelSlots // also DELSLOTSRANGE
	AdminFlushSlots
	AdminSetSlotMigrating
	AdminSetSlotImporting
	AdminSetSlotNode
	AdminSetSlotStable
	AdminBumpEpoch
	AdminSetConfigEpoch
	AdminFailover
	AdminReset
	AdminSaveConfig
	AdminCountFailureReports
	AdminMoveSlots     // Slots to Node in one change of the map
	AdminVoters        // set the voters: forms the set when there is none, else changes it
	AdminLoaded        // the data set that the node has started with has keys of Slots
	AdminStray         // there are keys of Slots, which other shards have: may they be deleted? See stray
	AdminDiscard       // strict mode: the data is about to be given up for a copy; once answered it may
	AdminInheritMarks  // Marks arrived in the replication stream
	AdminLeave         // the node is shutting down; answered when it has handed over what it can
	AdminStay          // the shutdown was cancelled
	AdminAutoVoters    // CLUSTER VOTERS AUTO
	AdminRecover       // CLUSTER VOTERS RECOVER
	AdminStopped       // after AdminLeave: writes have ended, and Epoch is the final Local.Unchanged
	AdminHandOff       // give Slots to Shard if the slot map is still at MapVersion
	AdminFenceSlots    // answered when a new version of the slot map is decided
	AdminPrepareImport // an atomic slot migration to this shard begins
	AdminDetach        // CLUSTER REPLICATE NO ONE
	AdminClaim         // before a seeded cluster has voters: claim exactly Slots, with at least Epoch
	AdminFound         // the first voter set may be proposed, and the nodes in Voters must accept it too
	AdminSearch        // a member may have moved to IP and CPort
)

// FailoverMode of AdminFailover.
type FailoverMode uint8

const (
	FailoverPlain FailoverMode = iota
	FailoverForce
	FailoverTakeover
	FailoverAbort
)

// Admin is one command, parsed. Names that do not parse are refused before they get here,
// except node ids, which may be any text because Redis' errors repeat it.
type Admin struct {
	Kind   AdminKind
	Tok    uint64 // names the reply
	IP     string
	Port   uint16
	CPort  uint16
	Node   string // node id as given
	Slots  []slot.Slot
	Slot   slot.Slot
	Epoch  int64
	Mode   FailoverMode
	Hard   bool
	Voters []bus.NodeID
	Marks  *topology.Marks
	// Shard and MapVersion are the arguments of AdminHandOff.
	Shard      bus.ShardID
	MapVersion uint64
	// Final and Saved are arguments of AdminStopped. Final is the position after the last write, which may precede
	// PINGs. Saved says that the data files reach it.
	Final bus.Position
	Saved bool
	// Handover makes AdminLeave hand the shard to a replica, not only the vote to other nodes.
	Handover bool
	// CatchUp is how long AdminLeave waits for a replica that is catching up (shutdown-timeout).
	CatchUp Mono
	// Replaced lets AdminForget remove this node's own primary, which an empty node has replaced.
	Replaced bool
	// Grouped: it came in a transaction or a script, and more may follow at once.
	Grouped bool
	// Consent applies to AdminSetSlotNode, AdminAddSlots and AdminMoveSlots.
	Consent Consent
	// What the data side holds at the moment of the command.
	Keys     int64 // keys in all databases
	SlotKeys int   // keys in Slot, or in all of Slots
}

// AdminReply answers one Admin. Err is a whole Redis error line without the dash, for
// example "ERR Unknown node …"; empty: Text is a simple string, or Int when Text is empty.
type AdminReply struct {
	Tok  uint64
	Err  string
	Text string
	Int  int64
	// Owners, if not nil, says that the command has not run, because it needs the consent of these primaries.
	Owners []bus.NodeID
}

// EventKind names what happened.
type EventKind uint8

const (
	EvNodeAdded EventKind = iota
	EvNodeRemoved
	EvNodeAddress
	EvNodeSuspect
	EvNodeReported // an elector suspects it, By
	EvNodeFailed
	EvNodeBack
	EvClusterState
	EvClusterID
	EvVoterSet
	EvFormation
	EvElectionStarted
	EvElectionWon
	EvElectionLost
	EvVoteGranted
	EvVoteRefused
	EvLeaseLost
	EvLeaseHeld
	EvRole
	EvRecord
	EvSlotMap
	EvSlotsLost
	EvEpoch
	EvHandover
	EvReplicaMigrated
	EvReset
	EvDropped // a message was not listened to; Text says why
	EvRefusal // a named refusal
	EvTwin    // another process runs under this node's id
	EvStuck   // this node's data path has stopped answering, or answers again
	EvEra     // the voters are replaced without a majority of them
	EvMixed   // another node is in strict mode and this one is not, or the other way round
	EvRestore // replaced data files are, or are not, served
	EvForfeit // this node's copy no longer counts as complete, or an election gives up that of a primary without files
	// EvSharedTimeout reports that a departure has stopped waiting for the shared state.
	EvSharedTimeout
	// EvInSyncRemoval reports that this primary has proposed to remove a replica from the in-sync set.
	EvInSyncRemoval
	// EvOutdated reports that this node ignores a node with an outdated release.
	EvOutdated
)

var eventNames = [...]string{
	"node-added", "node-removed", "node-address", "node-suspect", "node-reported", "node-failed", "node-back", "cluster-state",
	"cluster-id", "voter-set", "formation", "election-started", "election-won", "election-lost", "vote-granted",
	"vote-refused", "lease-lost", "lease-held", "role", "record", "slot-map", "slots-lost", "epoch", "handover",
	"replica-migrated", "reset", "dropped", "refusal", "twin", "stuck", "era", "mixed", "restore", "forfeit", "shared-timeout",
	"in-sync-removal", "outdated",
}

func (k EventKind) String() string { return eventNames[k] }

// Event is something worth a log line or a counter. Code decides by the typed fields; Text is for display only.
type Event struct {
	Kind  EventKind
	Node  bus.NodeID
	By    bus.NodeID // of EvNodeReported
	Shard bus.ShardID
	Epoch uint64
	// Text describes the event to an operator, with the numbers of the decision. The log and the console show it unchanged.
	Text string

	// Reason is why the candidate stands, and Offset is its replication offset. They are set in
	// EvElectionStarted, EvElectionWon, EvVoteGranted and EvVoteRefused.
	Reason bus.VoteReason
	Offset int64
	// Refusal is set in EvVoteRefused, and in EvElectionLost if an election rule caused the loss.
	Refusal RefusalCode

	// State is the new state in EvClusterState, and StateReason is topology.View.Reason.
	// Planned is true if the state is fail only because of a planned failover, or if the node of EvNodeSuspect has announced its stop.
	State       topology.State
	StateReason string
	Planned     bool

	// Follows is true in the EvRole event with which this node starts to replicate Node.
	Follows bool
}

// The whole machine is driven by:
//
//	func New(cfg Config, boot Boot, now Mono) (*Machine, Effects)
//	func (m *Machine) Step(now Mono, in Input) Effects
//	func (m *Machine) Check() error    // local invariants
//	func (m *Machine) Hash() uint64    // canonical hash of the state
//	func (m *Machine) Inspect() Inspect // read-only facts for checkers

// Inspect is what a checker may look at.
type Inspect struct {
	Self     bus.NodeID
	Cluster  bus.ClusterID
	Inc      uint64
	Shard    bus.ShardID
	Leading  bool // holds a decided record of which it is the primary
	Rec      bus.Rec
	Epoch    uint64 // fence: nothing older is obeyed
	Lease    Mono
	VoterVer uint64
	Voters   []bus.NodeID
	IsVoter  bool
	Frozen   bool
	Regs     []bus.Register // this voter's registers, sorted by shard
	SlotVer  uint64
	SlotReg  bus.SlotReg
	Electing bool
	// HandingOver is true while a primary has released its lease for a handover.
	HandingOver bool
	Weights     []uint16 // by index of Voters; nil: one vote each
	Installed   uint64   // version of the voter set that this node votes in
}
