package shard

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Config is what a controller starts with.
type Config struct {
	Cluster  bool // cluster-enabled
	Strict   bool // cluster-consistency strict
	ReadOnly bool // replica-read-only
	// Files is where the data files end, read without loading them; nil if unknown.
	Files *Position
	// Recovery is what the last shutdown proves about the data files.
	Recovery Recovery
}

// Position is a point in a replication history.
type Position struct {
	ID     bus.ReplID
	Offset int64
	Marker bus.ShardMarker // the last one at or before Offset
}

// Input is an event for [Controller.Step]: one of the types in this file.
type Input interface {
	apply(c *Controller, e *Effects)
}

// View carries the fields of a topology.View. Step it before any request is routed by that view.
type View struct {
	Serving, Leading bool
	LeaseExpired     bool
	ReadsWhenDown    bool
	Marker           bus.ShardMarker
}

// ViewOf returns the input for v.
func ViewOf(v *topology.View) View {
	return View{Serving: v.Serving, Leading: v.Leading, LeaseExpired: v.LeaseExpired, ReadsWhenDown: v.ReadsWhenDown, Marker: v.Marker}
}

// Role is a decision of the cluster machine. It replaces an earlier one that is still pending, but keeps its flushes.
type Role core.RoleChange

// Pause starts or ends the write pause of a handover.
type Pause core.Pause

// Loaded says that the load at startup has ended and the data files may be written.
type Loaded struct {
	At        *Position // nil if unknown
	Changes   int64     // the store's change count
	Truncated bool      // core.Local.Truncated
}

// Load says that the data set has become incomplete, or complete again, after startup.
type Load struct {
	Kind LoadKind
	On   bool
}

// LoadKind is a set of reasons for which data is being replaced.
type LoadKind uint8

// The kinds of load.
const (
	LoadReload       LoadKind = 1 << iota // DEBUG RELOAD or DEBUG LOADAOF
	LoadSync                              // a full sync replaces the data in place
	LoadDamaged                           // the files were damaged, and no full sync has replaced them yet
	LoadInBackground                      // a full sync is loaded beside the data, which stays readable
	LoadFallback                          // the data files are reloaded after a failed LoadSync
)

// Journal reports the journal's mode. Step it during [TaskStart], and whenever the mode may have changed,
// before any command can run in the new mode.
type Journal struct {
	Relaying bool  // the journal copies a primary's stream and drops local writes
	Changes  int64 // the store's change count
}

// Upstream names the primary that this node follows, or "". REPLICAOF inside a transaction announces it
// before the journal changes its mode.
type Upstream struct{ Addr string }

// Strict is a new value of Config.Strict.
type Strict bool

// ReadOnly is a new value of replica-read-only.
type ReadOnly bool

// Standby says whether the cluster's role refuses writes; see package standby.
type Standby bool

// Health is a sample of the replication conditions that refuse commands.
type Health struct {
	// Seq orders concurrent samples; the driver draws it before it reads the other fields. A sample with
	// a lower number than an earlier one is ignored.
	Seq         uint64
	Stale       bool // the link is down and replica-serve-stale-data is no
	FewReplicas bool // min-replicas-to-write is not met
	// Shortage is not 0 while cluster-strict-min-in-sync is not met. Each shortage has its own number.
	Shortage uint64
}

// Disk is a sample of the state of persistence.
type Disk struct {
	Seq   uint64 // as in Health
	Error string // the reply to writes while persistence fails, or ""
}

// Hold starts or ends a write pause other than a handover. The driver then waits for running writes.
type Hold struct {
	Reason HoldReason
	On     bool
}

// Next says that the worker has finished its task, if it had one, and asks for another.
type Next struct{}

// Sample asks for [Effects.Report].
type Sample struct {
	// Since is the state that the driver read before the other fields. An offset that is read after a
	// pause token includes the last write before that pause.
	Since State
	// Local has the fields that replication and the store know; Loading refers to the link only. The
	// controller sets Starting, Positioned, Empty, Paused, Shard, Damaged, Lost, Unchanged, Truncated
	// and CannotPersist. Local is ignored unless Since.Started.
	Local   core.Local
	Changes int64 // the store's change count
}

// Leave begins a shutdown. The driver passes [Effects.Admin] to the cluster machine, waits for the
// answer and steps [Left].
type Leave struct {
	Epoch     uint64 // of the shard's record
	OwnsSlots bool
	// The options of SHUTDOWN.
	Now, Failover, Safe, Force bool
}

// Left says that the cluster machine has handed over what it can. [Effects.Err] may refuse the shutdown.
type Left struct{ OwnsSlots bool }

// Stop holds writes for the final save. The driver then waits for running writes.
type Stop struct{}

// Stay cancels a shutdown that has failed or was aborted.
type Stay struct{}

// Stopped says that writes have ended and the shutdown can no longer fail. It yields [Effects.Record].
type Stopped struct {
	Changes int64        // the store's change count
	Offset  int64        // the final replication offset
	Final   bus.Position // core.Admin.Final
	Saved   bool         // core.Admin.Saved
}
