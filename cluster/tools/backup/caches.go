package backup

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// cacheMap has the cache databases of each primary that has any, in the order of session.Cluster.Primaries.
type cacheMap struct {
	lists []store.DatabaseSet
	owner map[slot.Slot]int // an index in lists
	// otherEvictions sums the evicted_keys of the primaries without cache databases.
	otherEvictions int64
}

// readCaches treats a primary that does not answer as one without cache databases.
func readCaches(ctx context.Context, c *session.Cluster) cacheMap {
	nodes, rs := c.Primaries()
	m := cacheMap{lists: make([]store.DatabaseSet, len(rs)), owner: map[slot.Slot]int{}}
	for i, r := range rs {
		fields, _ := r.Info(ctx, "INFO", "memory", "stats")
		info := session.Vitals(fields)
		m.lists[i] = info.Caches()
		if m.lists[i].Empty() {
			m.otherEvictions += info.Number("evicted_keys")
			continue
		}
		for s := range nodes[i].Slots.All {
			m.owner[s] = i
		}
	}
	return m
}

// at returns the cache databases of a slot's primary.
func (m cacheMap) at(s slot.Slot) store.DatabaseSet {
	if i, ok := m.owner[s]; ok {
		return m.lists[i]
	}
	return store.DatabaseSet{}
}

// acceptsEvictions reports whether a restore may make a primary evict from these cache databases. It may not if it is going to apply
// settings that protect other databases, or a log, whose writes would rebuild a part of an evicted value.
func (o RestoreOptions) acceptsEvictions(caches store.DatabaseSet, saved []archive.Item) bool {
	hasLog := o.standby || o.point != nil
	return !hasLog && o.keepsCaches(caches, saved)
}

// keepsCaches reports whether a primary has cache databases, and has the same ones after the restore.
func (o RestoreOptions) keepsCaches(caches store.DatabaseSet, saved []archive.Item) bool {
	lists := savedSettings(saved, "maxmemory-cache-databases")
	replacesList := o.Settings && len(lists) > 0 && string(lists[0].Value) != caches.String()
	return !caches.Empty() && !replacesList
}

// evictions describes what the primaries have evicted during a load.
type evictions struct {
	caches cacheMap // only the primaries that have evicted, and only from accepted cache databases
	cached int64    // how many keys those have evicted
	other  int64    // the keys that the other primaries have evicted
}

// classifyEvictions divides counts, which has the evictions of each primary. before is from the start of the load.
func (o RestoreOptions) classifyEvictions(before, after cacheMap, counts []int64, saved []archive.Item) evictions {
	e := evictions{caches: cacheMap{lists: slices.Clone(after.lists), owner: after.owner}}
	for i, n := range counts {
		if n > 0 && before.lists[i] == after.lists[i] && o.acceptsEvictions(after.lists[i], saved) {
			e.cached += n
		} else {
			e.other += n
			e.caches.lists[i] = store.DatabaseSet{}
		}
	}
	return e
}

// missingCacheKeys returns how many of the loaded keys the caches no longer have. The restore is complete by now, so a failure to
// count them only makes the result an upper bound.
func (e evictions) missingCacheKeys(ctx context.Context, c *session.Cluster, contents *archive.Contents, loaded int64) (missing int64, exact bool) {
	missing, err := e.countMissing(ctx, c, contents, loaded)
	if err != nil {
		return min(e.cached, contents.Keys), false
	}
	return missing, true
}

// countMissing uses the nodes' counters if they have had no other keys. Otherwise it reads the files again to ask for each key.
func (e evictions) countMissing(ctx context.Context, c *session.Cluster, contents *archive.Contents, loaded int64) (int64, error) {
	loadsCache := func(list store.DatabaseSet) bool {
		return slices.ContainsFunc(slices.Collect(list.All), func(db int) bool { return contents.Databases[db] })
	}
	if !slices.ContainsFunc(e.caches.lists, loadsCache) {
		return 0, nil
	}
	seen := e.cached + e.other
	_, primaries := c.Primaries()
	for _, r := range primaries {
		present, err := r.TotalKeys(ctx)
		if err != nil {
			return 0, err
		}
		seen += present
	}
	if seen <= loaded {
		return e.cached, nil
	}
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return 0, err
	}
	var asked, found int64
	_, err = keyPass{
		command: func(rec *rdb.Record) []string {
			if hasExpired(rec) || !e.caches.at(groups.Of(rec.Key)).Has(rec.DB) {
				return nil
			}
			asked++
			return []string{"EXISTS", string(rec.Key)}
		},
		exists: func(int, string) { found++ },
	}.send(ctx, c, contents)
	return asked - found, err
}

// checkProtectedKeys refuses a restore that would accept the eviction of keys which the backup's settings protect. Those settings take
// effect only after the load. Without IgnoreCapacity, any such eviction fails the restore, and a standby does not evict.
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
