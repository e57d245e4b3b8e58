package clustermode

import (
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// busPort is where the bus listens: cluster-port, else port + 10000.
func busPort(v *config.Values) int {
	if v.ClusterPort != 0 {
		return int(v.ClusterPort)
	}
	if v.TLSCluster {
		return int(v.TLSPort) + 10000
	}
	return int(v.Port) + 10000
}

// A node timeout below the first is taken for it: the machine renews leases and pings several times
// in each, and the scheduler or a slow fsync takes tens of ms now and then, so that nodes would fail
// and come back for ever (cluster/sim goes down to it). Above the other, times would overflow.
const (
	minNodeTimeout = 300 * time.Millisecond
	maxNodeTimeout = 10 * 365 * 24 * time.Hour
)

// NodeTimeout is cluster-node-timeout as it is used.
func NodeTimeout(v *config.Values) time.Duration {
	ms := min(v.ClusterNodeTimeout, maxNodeTimeout.Milliseconds())
	return max(time.Duration(ms)*time.Millisecond, minNodeTimeout)
}

// maxBanSeconds keeps cluster-blacklist-ttl within the 32 bits of milliseconds that the bus carries.
const maxBanSeconds = 30 * 24 * 3600

// boundIP returns the only address of bind besides localhost, or "". Other loopback addresses count, because they let one machine play several.
func boundIP(bind []string) string {
	others := slices.DeleteFunc(slices.Clone(bind), func(word string) bool {
		return slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, strings.TrimPrefix(word, "-"))
	})
	if len(others) != 1 {
		return ""
	}
	addr, err := netip.ParseAddr(others[0]) // it refuses an optional address, which the node may lack
	if err != nil || addr.IsUnspecified() || addr.Zone() != "" {
		return ""
	}
	return addr.Unmap().String()
}

// coreConfig translates the cluster directives for the machine.
func coreConfig(v *config.Values, seed uint64) core.Config {
	c := core.DefaultConfig()
	c.Seed = seed
	c.IP, c.Host, c.Name = v.ClusterAnnounceIP, v.ClusterAnnounceHostname, v.ClusterAnnounceHumanNodename
	c.BoundIP = boundIP(v.Bind)
	c.Port, c.CPort = uint16(v.Port), uint16(busPort(v))
	c.Zone = v.AvailabilityZone
	c.Client = bus.ClientAddr{
		IPv4: v.ClusterAnnounceClientIPv4, IPv6: v.ClusterAnnounceClientIPv6,
		Port: uint16(v.ClusterAnnounceClientPort), TLSPort: uint16(v.ClusterAnnounceClientTLSPort),
	}
	c.HandoverTimeout = core.Mono(v.ClusterManualFailoverTimeout) * core.Millisecond
	c.BanTime = max(core.Mono(min(v.ClusterBlacklistTTL, maxBanSeconds))*core.Second, core.Millisecond) // 0 would select the default
	c.TLSPort = uint16(v.TLSPort)
	if v.ClusterAnnouncePort != 0 {
		c.Port = uint16(v.ClusterAnnouncePort)
	}
	if v.ClusterAnnounceTLSPort != 0 {
		c.TLSPort = uint16(v.ClusterAnnounceTLSPort)
	}
	if v.ClusterAnnounceBusPort != 0 {
		c.CPort = uint16(v.ClusterAnnounceBusPort)
	}
	c.NodeTimeout = core.Mono(NodeTimeout(v))
	c.DriftPPM = v.ClusterMaxClockDriftPPM
	c.NoFailover = v.ClusterReplicaNoFailover
	c.Witness = v.ClusterWitness
	c.Seeded, c.ClusterName = seeded(v), v.ClusterName
	c.Endpoint = v.ClusterEndpointPort != 0 || v.ClusterEndpointTLSPort != 0
	c.FullCoverage = v.ClusterRequireFullCoverage
	c.ReadsDown = v.ClusterAllowReadsWhenDown
	c.ReplicaMigration = v.ClusterAllowReplicaMigration
	c.MigrationBarrier = int(v.ClusterMigrationBarrier)
	c.Strict = v.ClusterConsistency == config.ConsistencyStrict
	c.AckTimeout = core.Mono(v.ClusterStrictAckTimeout) * core.Millisecond
	c.MaxDataAge = 0
	if n := v.ClusterReplicaValidityFactor; n > 0 {
		ping := core.Mono(v.ReplPingReplicaPeriod) * core.Second // an idle link shows no life for as long
		c.MaxDataAge = c.NodeTimeout*core.Mono(min(n, math.MaxInt64/int64(2*c.NodeTimeout))) + ping
	}
	return c
}

func preferredEndpoint(v *config.Values) agent.Endpoint {
	switch v.ClusterPreferredEndpointType {
	case config.EndpointHostname:
		return agent.EndpointHostname
	case config.EndpointUnknown:
		return agent.EndpointUnknown
	}
	return agent.EndpointIP
}
