package repl

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// Deps are an Engine's dependencies. Listen, Rand, Now, Storage and Target are required.
type Deps struct {
	// Listen receives events for the log and the metrics.
	Listen Listener
	// Rand is the source of replication IDs and end marks.
	Rand io.Reader
	// Now returns the wall clock in Unix milliseconds. Timers ignore its jumps.
	Now func() int64
	// Pulse drives periodic work, ten times a second. If nil, the Engine uses its own ticker.
	Pulse <-chan time.Time

	Storage Storage
	// Replies is optional.
	Replies Replies
	// Target receives the data of a full sync.
	Target Target
	// Files is optional.
	Files SyncFiles
	// Apply executes the primary's commands. Engine.Attach sets it.
	Apply Applier
	// Shipped means that writers call Ship after appending, as event loops do. Otherwise a goroutine sends.
	Shipped bool
	// KeepsThread lets the applier keep a processor of Go's scheduler while it waits for the stream; see fdwait.Pacer.
	KeepsThread bool

	// Dial connects to the primary. If nil, the Engine dials TCP from Options.BindSource.
	Dial func(ctx context.Context, addr, bindSource string) (net.Conn, error)
	// TLS returns the configuration for the next dial, or nil for plain TCP.
	TLS func() *tls.Config
	// Pause suspends the process; see PauseSyncs.
	Pause func()
	// Follows is called with the new primary, or with "" on promotion. It must not change the role.
	Follows func(host string, port int)

	// ScanTypes visits the type of each key, until ctx ends. visit must not block. May be nil.
	ScanTypes func(ctx context.Context, visit func(value.Type))

	// ClusterMode refuses REPLICAOF.
	ClusterMode bool
	// Leads returns "" if this node is the primary of its shard as the given member, or else the reason
	// why not; see Engine.Expect.
	Leads func(Member) string
	// Unleased reports whether this node's shard needs a lease that the node does not hold. It is optional and must not block.
	Unleased func() bool
	// Login, if not nil, returns credentials for one connection to the member with a node id. An empty password selects masterauth.
	Login func(ctx context.Context, node string) (user, password string)
	// SoleDatabase, if not nil, reports whether the node keeps to database 0, so that a replica needs no other.
	SoleDatabase func() bool
	// Self returns the member that this node is now, which a replica announces to its primary. If nil, Strict.Self is used.
	Self func() Member
	// ShardPeers returns the IDs of the other nodes in this node's shard. It is optional and must not block.
	ShardPeers func() []string
	// PeerModes reports the consistency modes that the other nodes of the shard have announced. It is optional and must not block.
	PeerModes func() PeerModes
	// PrimaryOffset returns the offset that this node's primary reports on the cluster bus, or 0 if it is unreachable, and how long a
	// replica that is behind waits for data before it reconnects. It is optional and must not block.
	PrimaryOffset func() (offset int64, timeout time.Duration)
	// DataBytes returns the size of the data, from which the tail's limits derive. It is optional.
	DataBytes func() int64
	// Strict is nil if the node can never be in strict mode.
	Strict *Strict
	// Migration applies a slot migration record from the primary or from the append-only file. May be nil.
	Migration func(record []byte, fromPrimary bool) error
}

// Storage is the node's data, in memory and on disk.
type Storage interface {
	// Exclusive runs f with all stripes locked. Roles change inside it, so a writer must check IsReplica
	// again once it holds its stripes.
	Exclusive(f func())
	// Save writes a snapshot in RDB format.
	Save(ctx context.Context, w io.Writer, req SaveRequest) error
	// Supersede runs rename, which replaces the node's RDB file, while no save can do the same.
	Supersede(rename func() error) error
	// FileReceived announces that the RDB file is now durably the one from a full sync, which has yet to be loaded.
	FileReceived()
	// Fsynced returns the offset up to which the append-only file is durable, and whether it is enabled.
	Fsynced() (offset int64, on bool)
	// StreamAwaited announces that something may depend on the stream so far being in the AOF, which may otherwise put off writing
	// the primary's stream. It must not block.
	StreamAwaited()
	// PromiseSettled announces that Engine.Promised has returned to 0. It must not block.
	PromiseSettled()
	// KeepFiles is called before a full sync changes the node's data or files, to preserve those that it would destroy. primaryHas
	// reports whether the primary is known to have every write up to a position; it may query the primary.
	// current is the position of the data in memory, or nil.
	KeepFiles(current *rdb.Replication, primaryHas func(*rdb.Replication) bool)
	// SyncFailed reports the error of a disk-based sync, which may be a full disk.
	SyncFailed(err error)
}

// Dispatcher controls the node's clients.
type Dispatcher interface {
	// Detach removes the calling client's connection from its event loop and returns its buffered bytes.
	Detach(c *command.Ctx) (conn net.Conn, unread, unsent []byte, err error)
	// HoldWrites pauses or resumes client writes for FAILOVER. Pausing waits for running writes.
	HoldWrites(on bool)
	// AwaitUnpaused blocks while CLIENT PAUSE or disk backpressure is in effect, or until done is closed.
	AwaitUnpaused(done <-chan struct{})
	// ExcludeScripts returns BUSY if the handler of c may not change the role now. A change of role needs every stripe, and an
	// event loop must not wait for them behind a script.
	ExcludeScripts(c *command.Ctx) resp.Error
	// CommandName returns the name of a command for the log.
	CommandName(argv [][]byte) string
}

func (d *Deps) follows(host string, port int) {
	if d.Follows != nil {
		d.Follows(host, port)
	}
}

func (d *Deps) dataBytes() int64 {
	if d.DataBytes == nil {
		return 0
	}
	return d.DataBytes()
}

func (d *Deps) shardPeers() []string {
	if d.ShardPeers == nil {
		return nil
	}
	return d.ShardPeers()
}

// SaveRequest asks for one RDB. Save may wait until another snapshot has ended, or ctx has.
type SaveRequest struct {
	// SkipData and SkipFunctions leave that part out (REPLCONF rdb-filter-only).
	SkipData, SkipFunctions bool
	// Valkey is true if the receiver is Valkey 9.0 or later.
	Valkey bool
	// Quiesce pauses the application of the primary's stream, so that the data matches the offset. Save must call it
	// just before it locks the stripes for Cut, and call release after it has unlocked them.
	Quiesce func() (release func())
	// Cut must be called once, at the start of the snapshot, with all stripes held. It returns the position for the RDB
	// header.
	Cut func() rdb.Replication
	// Whole, if not nil, must be called when everything has been written.
	Whole func() error
	// Rename, if not nil, must be called after Whole. It makes the output the node's RDB file, unless that file already
	// holds newer data.
	Rename func() error

	spill func() (spillOptions, bool) // for SaveFrom, after Cut; may be nil
}

// Applier executes the commands of the primary's stream on a replica. They bypass the checks that refuse client
// commands, and their effects are not propagated. One goroutine calls it, in stream order.
type Applier interface {
	// Apply executes one command, which may be MULTI, EXEC or SELECT. A transaction takes effect at its EXEC. argv is
	// valid only during the call. An error means that the command failed on this replica. If ran is not nil, Apply must
	// call it after the change and before it unlocks the stripes, so that no client has seen the change yet.
	Apply(argv [][]byte, ran func()) error
	// ApplyParallel applies complete units from the start of stream on several goroutines, and returns their length, which may be 0.
	// They select no database and all belong in the append-only file.
	ApplyParallel(stream []byte, failed func(argv [][]byte, err error)) int
	// Ahead is a prefetch hint, and has no visible effect. next lists the coming commands, as the same slices that
	// Apply will receive. It may include commands that the link handles without calling Apply, and is nil if no command
	// is known.
	Ahead(next [][][]byte)
	// Lasting reports whether the last applied command also belongs in the append-only file.
	Lasting() bool
	// Reset forgets an unfinished transaction; Select makes db the current database.
	Reset()
	Select(db int)
}
