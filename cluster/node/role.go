package node

import (
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

// This file gives the shard controller its inputs and applies its state to the dispatcher. roletasks.go performs its tasks.

// admit is the only writer of the dispatcher's admission state.
func (n *node) admit(a shard.Admission) {
	n.log.SetReplica(a.Replica)
	n.disp.SetAdmission(dispatchAdmission(a, n.loadPatience))
	n.srv.SetHoldPolicy(holdPolicies[a.Uncommitted])
}

func dispatchAdmission(a shard.Admission, loadTimeout time.Duration) dispatch.Admission {
	d := dispatch.Admission{
		Loading: a.Loading, LoadingInBackground: a.LoadingInBackground, LoadTimeout: loadTimeout,
		Replica: a.Replica, ReadOnly: a.ReadOnly, Promoting: a.Promoting, RoleVersion: a.RoleVersion,
		Stale: a.Stale, FewReplicas: a.FewReplicas, Misconf: resp.Error(a.DiskError), Redirect: a.Redirect,
		Standby: a.Standby,
	}
	for reason, holder := range map[shard.HoldReason]dispatch.Holder{
		shard.HoldHandover: dispatch.HoldHandover, shard.HoldShutdown: dispatch.HoldShutdown, shard.HoldFailover: dispatch.HoldFailover,
		shard.HoldFlush: dispatch.HoldFlush, shard.HoldMarker: dispatch.HoldMarker, shard.HoldPartial: dispatch.HoldShutdown,
		shard.HoldSwitch: dispatch.HoldMarker,
	} {
		if a.Holds&reason != 0 {
			d.Holds |= holder
		}
	}
	return d
}

// loading reports whether the data set is incomplete.
func (n *node) loading() bool { return n.shard.State().Admission.Loading }

// stopping reports whether a shutdown has ended writes.
func (n *node) stopping() bool { return n.shard.State().Phase == shard.Stopping }

func (n *node) setLoading(kind shard.LoadKind, on bool) { n.shard.Step(shard.Load{Kind: kind, On: on}) }

// holdWrites starts or ends a write pause. With on, it returns when no write is running.
func (n *node) holdWrites(reason shard.HoldReason, on bool) {
	n.shard.Step(shard.Hold{Reason: reason, On: on})
	if on {
		n.disp.Fence(nowMs())
	}
}

// exclusive runs f, which may change the journal's mode, with every stripe held.
func (n *node) exclusive(f func()) {
	var t store.Txn
	t.BeginAll(n.store, nowMs())
	f()
	n.sampleReplication() // a new primary must not admit a write before it has counted its replicas
	e := n.shard.Step(shard.Journal{Relaying: n.repl.IsReplica(), Changes: n.store.Stats().Changes})
	if e.State.Unmarked {
		n.repl.Stream.SetMarker("")
	}
	n.mode.SetTerm(e.State.Term)
	if err := n.oomScore.Apply(n.cfg.Now(), e.State.Admission.Replica); err != nil {
		n.log.Warn("{error}", zap.Error(err))
	}
	t.End()
	if e.Demoted {
		n.disp.Demoted(resp.ErrUnblockedForce, nowMs())
	}
}

// refreshGates samples the conditions that depend on time and on other goroutines' work.
func (n *node) refreshGates() {
	n.sampleReplication()
	n.sampleDisk()
}

// sampleReplication does not wait for the disk, so the agent's loop may call it.
func (n *node) sampleReplication() {
	h := shard.Health{Seq: n.shard.NextSeq()}
	h.Stale, h.FewReplicas = n.repl.Stale(), !n.repl.EnoughReplicas()
	h.Shortage, _ = n.commits.Shortage()
	n.shard.Step(h)
}

func (n *node) sampleDisk() {
	d := shard.Disk{Seq: n.shard.NextSeq()}
	if stopsWritesOnSaveError(n.cfg.Now()) && n.saver.Failed() {
		d.Error = string(resp.ErrMisconfRDB)
	} else if err := n.aofError(); err != nil {
		d.Error = string(resp.ErrMisconfAOF(config.Strerror(err).Error()))
	}
	n.shard.Step(d)
}
