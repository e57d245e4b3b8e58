package node

import (
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/metrics"
	"github.com/sextantdb/sextant/cluster/topology"
)

// exportMetrics returns the function that renders /metrics.
func (f *front) exportMetrics(notLive, notReady func() string, view func() *topology.View, more ...metrics.Source) func() []byte {
	exporter := metrics.New(append(more, metrics.Process{
		Version: config.Version, Mode: f.modeName, Stats: &f.stats, Commands: f.commands, NotLive: notLive, NotReady: notReady,
	}, metrics.Health{Own: f.healthReport, View: view, MinCopies: f.requiredCopies})...)
	return func() []byte {
		text, err := exporter.Text()
		if err != nil {
			f.log.Warn("Some metrics could not be exported: {error}", zap.Error(err))
		}
		return text
	}
}

func (n *node) metricsText(p clustermode.Parts) func() []byte {
	sources := []metrics.Source{metrics.Data{Store: n.store, Persist: n.persist, Repl: n.replStatus}}
	return n.exportMetrics(n.notLive, n.notReady, p.View, append(sources, p.Metrics...)...)
}

// requiredCopies returns how many nodes a shard needs to accept writes.
func (f *front) requiredCopies() int {
	v, copies := f.cfg.Now(), int64(1)
	if v.MinReplicasMaxLag > 0 {
		copies += v.MinReplicasToWrite
	}
	if v.ClusterConsistency == config.ConsistencyStrict {
		copies = max(copies, v.ClusterStrictMinInSync)
	}
	return int(copies)
}
