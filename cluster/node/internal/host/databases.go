package host

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
)

// SoleDatabase returns nil unless the node has several databases only because it has an endpoint. A member without one could
// not replicate them. The function reports whether the node must keep to database 0 for such a member of its shard. Once another
// database has keys, that member is refused as a replica instead.
func SoleDatabase(v *config.Values, s *store.Store, view func() *topology.View) func() bool {
	if !v.ClusterEnabled || v.Databases <= v.ClusterDatabases {
		return nil
	}
	return func() bool {
		v := view()
		for i := range v.Nodes {
			n := &v.Nodes[i]
			if n.Shard == v.Shard && !n.Myself && !n.Handshake && !n.Witness && !n.Endpoint {
				return !usesOtherDatabases(s)
			}
		}
		return false
	}
}

func usesOtherDatabases(s *store.Store) bool {
	for db := 1; db < s.Databases(); db++ {
		if s.DBSize(db) > 0 {
			return true
		}
	}
	return false
}
