package clustermode

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/store/stat"
)

// allowsReplicaReads reports whether a replica may answer reads after READONLY.
func allowsReplicaReads(v *config.Values) bool {
	return !host.IsStrict(v) || v.ClusterStrictReplicaReads == config.ReplicaReadsStale
}

// infoStrict is what INFO cluster tells besides.
func (c *Mode) infoStrict(s *stat.Section) {
	s.Text("cluster_consistency", "", func() string { return c.Config.Now().ClusterConsistency.String() })
	s.Int("strict_replicas", "replicas that must acknowledge a write before the reply", stat.Gauge, func() int64 {
		_, members := c.Commits.Lag()
		return int64(members)
	})
	s.Int("strict_lag_bytes", "bytes that the slowest in-sync replica has not acknowledged", stat.Gauge, func() int64 {
		bytes, _ := c.Commits.Lag()
		return bytes
	})
	s.Int("strict_replies_in_doubt", "writes in doubt because this node lost its lease, was demoted or had too few in-sync copies", stat.Count,
		func() int64 { return c.srv.Stats.InDoubt.Load() })
}
