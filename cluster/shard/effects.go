package shard

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// Effects is the result of a step. State is always set; the other fields answer particular inputs.
type Effects struct {
	// State must be in force before the next step, and before Task begins.
	State State
	// Wake tells the idle worker to step Next.
	Wake bool
	// Task answers Next.
	Task Task
	// Demoted answers Journal: the driver ends the client waits that a replica cannot serve.
	Demoted bool
	// Report answers Sample.
	Report core.Local
	// Admin, if not nil, is a command for the cluster machine. It answers Leave, Stay and Stopped.
	Admin *core.Admin
	// Err answers Left, and cancels the shutdown.
	Err error
	// Record, if not nil, answers Stopped. The driver stores it after its last write to the data files.
	Record *Departure
}

// State is everything that other components may know about the node's role. It is comparable.
type State struct {
	Phase     Phase
	Admission Admission
	// Started is true once the data is loaded, and the journal's mode and any pending Role are in force.
	Started bool
	// Term is not 0 while the journal records local writes. Each promotion begins a higher term.
	Term uint64
	// Leading permits background writes, such as the migration ledger's and the removal of foreign keys:
	// the cluster names this node as the primary, a term is open and has its marker, and no flush is pending.
	Leading bool
	// Unmarked is true while the node serves without a shard record. The driver clears the journal's marker, which would
	// misplace these writes.
	Unmarked bool
	// Strict is the consistency mode. On a primary, writes wait until the commit path has followed a change.
	Strict bool
	// HoldsReplies is true in strict mode from the start of a term until the replies that were waiting at
	// its end have been failed. Replies wait for the in-sync replicas meanwhile. TaskSwitch changes it within a term.
	HoldsReplies bool
	// Paused is the token of the handover pause under which writes have drained, or 0.
	Paused uint64
	// Shard is the shard that the data belongs to; zero if unknown.
	Shard bus.ShardID
	// Damaged is true during LoadDamaged.
	Damaged bool
	// Restoring is true while an operator's replacement of the data files awaits the cluster's decision.
	Restoring bool
}

// Phase summarizes a State. If several phases apply, the first in this list is reported.
type Phase uint8

// The phases.
const (
	Stopping    Phase = iota + 1 // writes are held for the final save
	Loading                      // the data set is incomplete
	Promoting                    // elected, but the journal still relays or lacks the term's marker
	Following                    // the journal relays
	Unelected                    // the journal does not relay, but the cluster has not named this node as the primary
	HandingOver                  // writes are held until a replica takes over
	Leading                      // the journal records local writes
)

func (p Phase) String() string {
	return [...]string{"unknown", "stopping", "loading", "promoting", "following", "unelected", "handing over", "leading"}[p]
}

// Admission is the part of the state that the dispatcher enforces.
type Admission struct {
	Loading             bool   // commands that need the data wait, and are then refused
	LoadingInBackground bool   // the same for commands that conflict with a full sync beside the data
	Replica             bool   // keys expire only when the primary deletes them
	ReadOnly            bool   // writes are refused
	Promoting           bool   // writes wait instead of being refused as read-only
	Stale               bool   // commands that need the data are refused
	FewReplicas         bool   // writes are refused
	Standby             bool   // writes are refused in the whole cluster, and keys neither expire nor are evicted
	DiskError           string // if not "", writes are refused with it
	Redirect            string // if not "", the address to which capable clients are redirected
	Holds               HoldReason
	Uncommitted         Uncommitted
	// RoleVersion changes when a read-only refusal becomes void. A request is admitted before it is routed,
	// so an election can come in between. If the version has changed by then, the request is admitted again.
	RoleVersion uint8
}

// Uncommitted says what becomes of a reply that depends on a write which is not committed.
type Uncommitted uint8

// A strict primary whose lease has expired may never learn whether its writes survive, so its clients do not wait for that.
const (
	AwaitCommit Uncommitted = iota
	FailAll                 // a write is in doubt, and a read is refused
	FailWrites              // a write is in doubt, and a read is answered
)

// HoldReason is a set of reasons for which writes wait.
type HoldReason uint8

// The reasons to hold writes.
const (
	HoldHandover HoldReason = 1 << iota // set by Pause
	HoldShutdown                        // set by Stop, or by Hold for DEBUG RESTART
	HoldFailover                        // set by Hold for FAILOVER
	HoldFlush                           // set by a Role with Flush, which would delete the write
	HoldMarker                          // set until the term's first TaskMark is done
	HoldPartial                         // set by Hold for good, because the data has a part of a script's writes
	HoldSwitch                          // set on a primary from a change of Strict until TaskSwitch is done
)

// Verdict is what happens to a client's write.
type Verdict uint8

// The verdicts.
const (
	Admit          Verdict = iota
	Wait                   // retried when the admission changes
	RefuseReadOnly         // final only if RoleVersion is unchanged after routing
	Refuse
)

// Write returns what the dispatcher does with a write under a, for drivers that have no dispatcher.
func (a Admission) Write() Verdict {
	switch {
	case a.Standby:
		return Refuse
	case a.ReadOnly && a.Promoting:
		return Wait
	case a.ReadOnly:
		return RefuseReadOnly
	case a.Loading || a.Stale || a.FewReplicas || a.DiskError != "":
		return Refuse
	case a.Promoting || a.Holds != 0:
		return Wait
	}
	return Admit
}

// Task is blocking work for the driver's worker.
type Task struct {
	Kind     TaskKind
	Role     core.RoleChange // of TaskPromote and TaskFollow
	Pause    uint64          // of TaskDrain
	Shortage uint64          // of TaskFailWrites
	Marker   bus.ShardMarker // of TaskMark
	Save     Urgency         // of TaskMark
	Strict   bool            // of TaskSwitch
}

// TaskKind says what a Task does.
type TaskKind uint8

// The tasks.
const (
	// TaskNone leaves the worker idle until Effects.Wake.
	TaskNone TaskKind = iota
	// TaskStart follows the primary named by replicaof, if any, starts replication and steps Journal.
	TaskStart
	// TaskFailReplies answers the replies that wait for replicas with an in-doubt error, after a demotion.
	// A redirection would make the client repeat a command that may have been committed.
	TaskFailReplies
	// TaskDrain stops the journal's own PINGs, and waits for running writes.
	TaskDrain
	// TaskEndRestore removes the shutdown record that marks the data files as a restore.
	TaskEndRestore
	// TaskPromote closes the link to the primary, forks the history and steps Journal. It does nothing
	// unless the journal relays.
	TaskPromote
	// TaskFlush deletes the keys, the marker, the migration state and cross-shard transactions, and begins an unrelated history.
	TaskFlush
	// TaskFlushFiles empties the data files.
	TaskFlushFiles
	// TaskFollow makes the journal relay, steps Journal and connects to the primary in Task.Role.
	TaskFollow
	// TaskFailWrites waits for running writes, answers the waiting replies with an in-doubt error, and
	// lets reads proceed for the rest of Task.Shortage.
	TaskFailWrites
	// TaskResume reverses TaskDrain. Client writes stay held until it is done.
	TaskResume
	// TaskMark appends Task.Marker to the journal, and stores it as Task.Save says.
	TaskMark
	// TaskSwitch puts a primary's commit path into the mode Task.Strict, in which it may be already. In strict mode it waits for
	// running writes, appends a barrier and holds replies. In async mode it sends the waiting replies.
	TaskSwitch
)

func (k TaskKind) String() string {
	return [...]string{"none", "start", "fail-replies", "drain", "end-restore", "promote", "flush", "flush-files", "follow", "fail-writes", "resume", "mark", "switch"}[k]
}
