package protocol

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Op is an operation that a driver performs for a machine. The driver fails it if the job is cancelled or its term ends while it
// waits, except where noted.
type Op uint8

// The operations of both ends.
const (
	// Finish ends the job with Action.Err, which is nil if the target owns the slots. None of its handoffs is undecided, unless the
	// node is shutting down.
	Finish Op = iota
	// AwaitRelease waits until the cleaner has finished with an earlier migration of the slots.
	AwaitRelease
	// Commit waits until the journal so far survives a failover, and then checks the lease.
	Commit
	// CommitFrozen is Commit while clients wait for the slots.
	CommitFrozen
	// Fence has the voters decide a new map version. It ignores cancellation and demotion, because neither decides a handoff.
	Fence
	// RecordHandoff journals the other end's Input.Mark, which is the payload of Action.Frame.
	RecordHandoff
	// Backoff delays the next Fence. It fails only at shutdown.
	Backoff
)

// The operations of the source.
const (
	// Connect opens the link to Action.Peer, unless that node has opened it, and starts to record writes.
	Connect Op = Backoff + 1 + iota
	// Call sends Action.Frame, and waits until the target has acknowledged all frames.
	Call
	// Copy sends the size of the slots, the function libraries and the keys.
	Copy
	// Flush sends the writes that are queued.
	Flush
	// AwaitStored forwards writes until the target acknowledges with AckStored.
	AwaitStored
	// LogExport pins the slots in the export logs of this node and of Action.Replicas until the job ends.
	LogExport
	// Converge forwards writes until their backlog is small.
	Converge
	// DrainTransactions refuses new cross-shard transactions on the slots until the job ends, and waits for the running ones.
	DrainTransactions
	// Freeze claims the slots and journals them as outgoing.
	Freeze
	// SendLibraries sends the function libraries that were loaded since Copy.
	SendLibraries
	// Propose asks the voters to give the slots to Action.Shard if the map is still at Action.Version. It ignores cancellation,
	// and may take effect after it has failed.
	Propose
)

// The operations of the target.
const (
	// Receive waits for a frame, which becomes Input.Frame.
	Receive Op = Propose + 1 + iota
	// Reply sends Action.Frame.
	Reply
	// AwaitMap waits until the view has map version Action.Version or a later one.
	AwaitMap
	// AwaitServing has a new shard elect this node, and waits until it serves.
	AwaitServing
	// CheckWritable fails if the node refuses writes.
	CheckWritable
	// MarkIncoming claims the slots and journals them as incoming. It fails if they have keys.
	MarkIncoming
	// Apply admits the size, loads the library or replays the commands of Action.Frame.
	Apply
	// StartStore begins to bring the data files of Action.Replicas up to date, and those of this node if Action.Local is set.
	StartStore
	// SyncTail waits briefly for an fsync of the append-only file. If the disk is slow, appendfsync covers the writes instead.
	SyncTail
	// HangUp closes the link, with Action.Err as the reason. It cannot fail.
	HangUp
	// AwaitDecision is AwaitMap with a short timeout. It ignores cancellation.
	AwaitDecision
)

// Action is an operation with its arguments.
type Action struct {
	Op       Op
	Frame    Frame
	Version  uint64
	Shard    bus.ShardID
	Peer     *topology.Node
	Replicas []*topology.Node
	Local    bool
	Err      error
}

// Input is the result of the last action, and the node's state after it.
type Input struct {
	Err  error
	View *topology.View
	// Frame is the last frame that was received.
	Frame Frame
	// Mark is nil unless the cluster has an archive. At the source it is the end of the journal, and at the target the result
	// of the last RecordHandoff.
	Mark []byte

	// At the source.
	Now       time.Time
	Forwarded int64 // grows with each client write that is sent

	// At the target.
	Flushed  bool // the data set was flushed or reloaded since MarkIncoming
	Stored   bool // the last StartStore has ended, with StoreErr
	StoreErr error
}

// Files describes a node's data files.
type Files interface {
	// Persistent reports whether the node has an append-only file or save points, or has saved on request.
	Persistent() bool
	// Logged reports whether the node has an append-only file.
	Logged() bool
	// AsOf returns a time before which all changes are durable, or zero.
	AsOf() time.Time
}

// Job describes one end of a migration.
type Job struct {
	Slots *slot.Set
	Peer  bus.NodeID
	Files Files
	Off   Rule
}

// state decides what follows the actions that led to it.
type state func(Input) Action

// Machine is one end of a job. It is not safe for concurrent use.
type Machine struct {
	queue   []Action
	next    state // follows the queue
	onError state // follows if an action of the queue fails
	abort   state // the usual onError
}

// Next returns the action to perform. Call it at the start, and after each action except Finish.
func (m *Machine) Next(in Input) Action {
	switch {
	case in.Err != nil:
		return m.onError(in)
	case len(m.queue) == 0:
		return m.next(in)
	}
	a := m.queue[0]
	m.queue = m.queue[1:]
	return a
}

// run performs the actions in order and then enters next. An error aborts the job.
func (m *Machine) run(next state, first Action, rest ...Action) Action {
	m.queue, m.next, m.onError = rest, next, m.abort
	return first
}

// try performs a and enters next, also after an error.
func (m *Machine) try(next state, a Action) Action {
	m.queue, m.next, m.onError = nil, next, next
	return a
}

// resolve enters next with a view in which a handoff at version has either been chosen or become impossible, or with an error if
// the node shuts down first.
func (m *Machine) resolve(v *topology.View, version uint64, next state) Action {
	if v.SlotVer > version {
		return next(Input{View: v})
	}
	retry := func(in Input) Action {
		if in.Err != nil {
			return next(in)
		}
		return m.resolve(in.View, version, next)
	}
	return m.try(func(in Input) Action {
		if in.Err != nil {
			return m.try(retry, Action{Op: Backoff})
		}
		return next(in)
	}, Action{Op: Fence})
}

func finish(err error) Action { return Action{Op: Finish, Err: err} }
