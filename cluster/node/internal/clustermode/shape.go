package clustermode

import (
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/reconcile"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
)

// newReconciler builds the component that keeps the cluster's shape after f has formed it.
func newReconciler(f *formationDriver, markers *host.Markers, shared *sharedState, transfers *transfer.Engine, dialer memberDialer) *reconcile.Reconciler {
	return reconcile.New(reconcile.Deps{
		Spawn: f.Spawn, Shared: shared.replica.Load, Submit: f.submit, Export: transfers.Export, Dial: dialer.dialMember,
		SlotBytes: transfers.SlotBytes, PinnedBytes: transfers.PinnedBytes, Shed: transfers.Shed, Fileless: markers.Fileless, Approval: shared.approval,
		View: func() *topology.View { return f.agent.View() }, // the agent is opened later
		Listen: func(e reconcile.Event) {
			if step := zap.String("step", e.Step); e.Err != nil {
				f.Log.Warn("Cluster shape: cannot {step}: {error}", step, zap.Error(e.Err))
			} else {
				f.Log.Info("Cluster shape: {step}", step)
			}
		},
		Local: func() reconcile.Local {
			v, state := f.Config.Now(), f.status().State
			return reconcile.Local{
				Seeded: seeded(v), NodeTimeout: NodeTimeout(v), MaxMemory: v.MaxMemory, Compresses: v.ValueCompression,
				Evicts:   config.EvictionScope(v).Policy != store.NoEviction,
				Caches:   v.MaxMemoryCacheDatabases.String(),
				Settings: shape.Settings{Replicas: int(v.ClusterReplicas), ReplicaMigration: v.ClusterAllowReplicaMigration},
				Placed:   (state == formation.Member || state == formation.Syncing) && f.shard.State().Phase != shard.Stopping,
			}
		},
	})
}
