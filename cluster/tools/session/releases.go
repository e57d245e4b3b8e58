package session

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/store/feature"
)

// OldestManaged is the oldest release whose nodes the tools change. It is the first with feature.Floor. The commands that put a new
// binary beside the existing ones require feature.OldestPeer.
const OldestManaged = "0.10.0"

// Release returns the version of a Sextant node, or "" for Redis and Valkey.
func (v Vitals) Release() string { return v["sextant_version"] }

// precedes compares the major and minor numbers of two releases, so 0.11.0-dev counts as 0.11.0. It is false if either is malformed.
func precedes(a, b string) bool {
	var x, y [2]int
	_, errA := fmt.Sscanf(a, "%d.%d", &x[0], &x[1])
	_, errB := fmt.Sscanf(b, "%d.%d", &y[0], &y[1])
	return errA == nil && errB == nil && slices.Compare(x[:], y[:]) < 0
}

func upgradeNeeded(addr, release string) string {
	return fmt.Sprintf("node %s runs %s; %s", addr, release, feature.UpgradeAdvice)
}

// RequireRelease fails if the node at addr runs a release before oldest. An empty release passes.
func RequireRelease(addr, release, oldest string) error {
	if precedes(release, oldest) {
		return Errorf("Nothing was changed. Until the upgrade, use the sextant binary of that node's release.", "%s", upgradeNeeded(addr, release))
	}
	return nil
}

// RequireManaged fails if a member runs a release before OldestManaged. It ignores a member that the cluster has marked as failed,
// because the other nodes drop the messages of an old one, and the operator must be able to replace and remove it.
func (c *Cluster) RequireManaged() error {
	for i := range c.Seen {
		seen := &c.Seen[i]
		if err := RequireRelease(seen.Addr, seen.Release, OldestManaged); err != nil && !manage.Find(c.Nodes, seen.Want).Has("fail") {
			return err
		}
	}
	return nil
}

// RequirePeers fails if a member that answers runs a release before feature.OldestPeer.
func (c *Cluster) RequirePeers() error {
	for i := range c.Seen {
		if err := RequireRelease(c.Seen[i].Addr, c.Seen[i].Release, feature.OldestPeer); err != nil {
			return err
		}
	}
	return nil
}

// RequireFloor fails if a node reports a cluster below feature.Floor. A node of feature.OldestPeer then follows the rules of an older
// release, which this one lacks.
func (o *Observation) RequireFloor() error {
	for i := range o.Seen {
		v := o.Vitals[o.Seen[i].Want]
		if level := v.Number("cluster_feature_level"); v.Release() != "" && level < int64(feature.Floor) {
			return Errorf("Nothing was changed. Find the member that is down with sextant cluster status. Start it with release "+
				feature.OldestPeer+", or remove it with sextant cluster del-node.",
				"node %s reports feature level %d instead of %d, because a member last ran a release before %s",
				o.Seen[i].Addr, level, feature.Floor, OldestManaged)
		}
	}
	return nil
}

// releaseFindings names the members that cannot upgrade to this release node by node.
func (c *Cluster) releaseFindings() (found []health.Finding) {
	for i := range c.Seen {
		if seen := &c.Seen[i]; precedes(seen.Release, feature.OldestPeer) {
			found = append(found, health.UpgradeNeeded.Findingf(seen.Want, "%s", upgradeNeeded(seen.Addr, seen.Release)))
		}
	}
	return found
}
