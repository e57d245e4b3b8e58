package admin

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/members"
)

// AddOptions choose the role of a new node. The default is a primary without slots.
type AddOptions = members.AddOptions

// PlanAddNode plans to add the running, empty node at newAddr to the cluster of the node at addr.
// The cluster need not be healthy, because adding a node is often part of a repair.
func PlanAddNode(ctx context.Context, opts Options, addr, newAddr string, role AddOptions) (*Plan[Node], error) {
	return exportPlan(members.PlanAddNode(ctx, opts, addr, newAddr, role))
}

// Selection narrows a command to some members. The zero value selects all.
type Selection = members.Selection

// PlanCall plans to send one command to the selected members concurrently. The plan omits the
// command's arguments, which may be secret.
func PlanCall(ctx context.Context, opts Options, addr string, sel Selection, argv []string) (*Plan[[]Reply], error) {
	return exportPlan(members.PlanCall(ctx, opts, addr, sel, argv))
}

// PlanCreate plans a cluster of the running, empty nodes at addrs, with the given number of
// replicas per primary. The result lists the nodes in the order of addrs.
func PlanCreate(ctx context.Context, opts Options, addrs []string, replicas int) (*Plan[[]Node], error) {
	return exportPlan(members.PlanCreate(ctx, opts, addrs, replicas))
}

// DelOptions modify PlanDelNode.
type DelOptions = members.DelOptions

// Removed is the result of removing a node.
type Removed = members.Removed

// PlanDelNode plans to remove the node with the given address or id prefix from the cluster of the node
// at addr.
func PlanDelNode(ctx context.Context, opts Options, addr, name string, o DelOptions) (*Plan[Removed], error) {
	return exportPlan(members.PlanDelNode(ctx, opts, addr, name, o))
}

// Ensure makes the nodes at addrs one working cluster and returns them in that order. It is for a
// supervisor that owns all the nodes: without asking, it resets a partly formed cluster that has no
// keys, and turns a node that lost its cluster state into a replica. Formed says that an earlier
// call succeeded for the same data directories.
func Ensure(ctx context.Context, opts Options, addrs []string, replicas int, formed bool) ([]Node, error) {
	return members.Ensure(ctx, opts, addrs, replicas, formed)
}

// FailoverMode is the option of CLUSTER FAILOVER.
type FailoverMode = members.FailoverMode

// The failover modes, from the safest to the riskiest.
const (
	Handover = members.Handover // needs the primary and a quorum; loses no write
	Force    = members.Force    // needs a quorum
	Takeover = members.Takeover // bypasses consensus
)

// Promoted is the result of a failover.
type Promoted = members.Promoted

// PlanFailover plans to promote the named replica or, if name is a primary, its most advanced
// replica. An empty name means the node at addr.
func PlanFailover(ctx context.Context, opts Options, addr, name string, mode FailoverMode) (*Plan[Promoted], error) {
	return exportPlan(members.PlanFailover(ctx, opts, addr, name, mode))
}

// AwaitSuccessor waits while the best replica of the primary at addr is catching up. It returns nil at once if waiting
// cannot help; PlanFailover then gives the reason.
func AwaitSuccessor(ctx context.Context, opts Options, addr string) error {
	return members.AwaitSuccessor(ctx, opts, addr)
}

// Fixed is the result of a repair.
type Fixed = members.Fixed

// PlanFix plans to finish interrupted slot migrations and to assign uncovered slots. If the cluster
// has lost its quorum, the plan first rebuilds it from the surviving nodes; its warnings then state
// what can be lost.
func PlanFix(ctx context.Context, opts Options, addr string, o MoveOptions) (*Plan[Fixed], error) {
	return exportPlan(members.PlanFix(ctx, opts, addr, o))
}

// Reply is one node's answer to a command. Either Value or Error is set.
type Reply = members.Reply

// Value is a successful reply.
type Value = members.Value

// MoveOptions control how keys are moved.
type MoveOptions = members.MoveOptions

// The defaults of MoveOptions.
const (
	DefaultKeyTimeout = members.DefaultKeyTimeout
	DefaultPipeline   = members.DefaultPipeline
)

// Moved is the result of a reshard or rebalance.
type Moved = members.Moved

// PlanReshard plans to move count slots to the primary to. From lists the sources, or "all".
// Nodes are named by address or id prefix.
func PlanReshard(ctx context.Context, opts Options, addr string, from []string, to string, count int, o MoveOptions) (*Plan[Moved], error) {
	return exportPlan(members.PlanReshard(ctx, opts, addr, from, to, count, o))
}

// PlanRebalance plans to distribute the slots over the primaries by weight.
func PlanRebalance(ctx context.Context, opts Options, addr string, goal manage.RebalanceOptions, o MoveOptions) (*Plan[Moved], error) {
	return exportPlan(members.PlanRebalance(ctx, opts, addr, goal, o))
}

// DefaultRestartWait is the default of RestartOptions.Wait.
const DefaultRestartWait = members.DefaultRestartWait

// RestartOptions control a rolling restart.
type RestartOptions = members.RestartOptions

// RestartTarget identifies the process to restart.
type RestartTarget = members.RestartTarget

// Restarted is the result for one node.
type Restarted = members.Restarted

// PlanRollingRestart plans to restart the selected nodes one at a time, replicas first. A primary
// hands its shard to a replica before its restart and takes it back afterwards.
func PlanRollingRestart(ctx context.Context, opts Options, addr string, o RestartOptions) (*Plan[[]Restarted], error) {
	return exportPlan(members.PlanRollingRestart(ctx, opts, addr, o))
}

// AllNodes as ScaleOptions.Replicas keeps every node.
const AllNodes = members.AllNodes

// ScaleOptions are the goal of PlanScale.
type ScaleOptions = members.ScaleOptions

// Scaled is the result of scaling a cluster.
type Scaled = members.Scaled

// PlanScale plans to change the number of shards of the cluster of the node at addr, to even out their slots and replicas, and to
// remove surplus nodes. It derives the plan from the cluster alone, so repeating it continues an interrupted run.
func PlanScale(ctx context.Context, opts Options, addr string, o ScaleOptions) (*Plan[Scaled], error) {
	return exportPlan(members.PlanScale(ctx, opts, addr, o))
}

// Shape is the size of a self-forming cluster.
type Shape = members.Shape

// ShapeStatus is a cluster's target shape and its progress. It is zero if the cluster cannot have one yet.
type ShapeStatus = members.ShapeStatus

// ShapeOptions are the request of PlanShape.
type ShapeOptions = members.ShapeOptions

// ReadShape returns the shape of the cluster of the node at addr. Unless paused is nil, it first pauses or resumes the reconciliation.
func ReadShape(ctx context.Context, opts Options, addr string, paused *bool) (ShapeStatus, error) {
	return members.ReadShape(ctx, opts, addr, paused)
}

// PlanShape plans to declare the shape of the self-forming cluster of the node at addr. The nodes then make the change.
func PlanShape(ctx context.Context, opts Options, addr string, o ShapeOptions) (*Plan[ShapeStatus], error) {
	return exportPlan(members.PlanShape(ctx, opts, addr, o))
}

// AnnounceStop tells a self-forming cluster that the node at addr is about to stop, and waits until other nodes have its shard or its
// slots. A shard without replicas is drained only if drain is set. The node will keep running for linger afterwards.
//
// It returns false if the cluster does not take the announcement. The caller then hands the shard over by itself.
func AnnounceStop(ctx context.Context, opts Options, addr string, drain bool, linger time.Duration) (announced bool, _ error) {
	return members.AnnounceStop(ctx, opts, addr, drain, linger)
}

// Measure is what a rebalance evens out.
type Measure = members.Measure

// The measures. The zero value means BySlots.
const (
	BySlots  = members.BySlots
	ByMemory = members.ByMemory
	ByOps    = members.ByOps
)

// DefaultSample is how long ByOps counts commands by default.
const DefaultSample = members.DefaultSample

type (
	// Tolerance says which failures a cluster survives in its current state.
	Tolerance = members.Tolerance
	// Verdict is the prediction for one node, host or zone.
	Verdict = members.Verdict
	// Finding is a problem or a warning with its code and severity.
	Finding = members.Finding
	// ArchiveStatus is the state of a continuous backup.
	ArchiveStatus = members.ArchiveStatus
	// StandbyStatus is the state of a cluster whose role refuses writes.
	StandbyStatus = members.StandbyStatus
)

// ClusterStatus describes a cluster at one moment.
type ClusterStatus = members.ClusterStatus

// NodeStatus describes one member.
type NodeStatus = members.NodeStatus

// Usage holds the figures that a node reports about itself.
type Usage = members.Usage

// Monitor reads the status of a cluster repeatedly. After the first success it no longer depends
// on the entry node. It is not safe for concurrent use.
type Monitor = members.Monitor

// NewMonitor returns a Monitor for the cluster of the node at addr.
func NewMonitor(opts Options, addr string) *Monitor {
	return members.NewMonitor(opts, addr)
}
