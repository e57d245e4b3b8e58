package host

import (
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// IsStrict reports cluster-consistency strict, in which clients see nothing that a failover could undo. core chooses the in-sync
// set, and the commit tracker holds replies until its members have acknowledged.
func IsStrict(v *config.Values) bool { return v.ClusterConsistency == config.ConsistencyStrict }

// PeerConfig returns the TLS settings and credentials for connections to other servers.
func PeerConfig(v *config.Values) peers.Config {
	return peers.Config{
		TLSCluster: v.TLSCluster, TLSReplication: v.TLSReplication,
		MasterUser: v.MasterUser, MasterAuth: v.MasterAuth, RequirePass: v.RequirePass,
	}
}
