package backup

import (
	"context"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

// checkProtectedKeys refuses a restore that would accept the eviction of keys which the backup's settings protect. Those settings take
// effect only after the load. Without IgnoreCapacity, any eviction fails the restore, and a standby does not evict.
func (o RestoreOptions) checkProtectedKeys(ctx context.Context, c *session.Cluster, saved []archive.Item) error {
	lists := savedSettings(saved, "maxmemory-cache-databases")
	if !o.Settings || !o.IgnoreCapacity || o.standby || len(lists) == 0 || lists[0].Value == "" {
		return nil
	}
	caches := string(lists[0].Value)
	_, rs := c.Primaries()
	for _, r := range rs {
		info, err := r.ReadInfo(ctx)
		if err != nil {
			return err
		}
		if info.Memory().Max > 0 && info.Evicts() && info.CacheDatabases() != caches {
			return session.Errorf("Nothing was changed. First run CONFIG SET maxmemory-policy noeviction maxmemory-cache-databases \""+caches+
				"\" on the endpoint, or on every node.", "%s could evict keys during the load that the backup's settings protect", r.Addr)
		}
	}
	return nil
}
