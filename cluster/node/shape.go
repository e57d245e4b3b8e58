package node

import (
	"github.com/sextantdb/sextant/cluster/internal/formation"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/internal/slots/transfer"
	"github.com/sextantdb/sextant/cluster/node/internal/reconcile"
	"github.com/sextantdb/sextant/cluster/topology"
)

// newReconciler builds the component that keeps the cluster's shape after f has formed it.
func newReconciler(f *formationDriver, shared *sharedState, transfers *transfer.Engine, dialer memberDialer) *reconcile.Reconciler {
	return reconcile.New(reconcile.Deps{
		Log: f.log, Spawn: f.spawn, Shared: shared.replica.Load, Submit: f.submit, Export: transfers.Export, Dial: dialer.dialMember,
		DataBytes: f.store.UsedBytes,
		View:      func() *topology.View { return f.agent.View() }, // the agent is opened later
		Local: func() reconcile.Local {
			v, state := f.cfg.Now(), f.status().State
			return reconcile.Local{
				Seeded: seeded(v), Replicas: int(v.ClusterReplicas), NodeTimeout: nodeTimeout(v),
				Placed: (state == formation.Member || state == formation.Syncing) && f.shard.State().Phase != shard.Stopping,
			}
		},
	})
}
