package standbyctl

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/internal/membership/capacity"
	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/backup"
	"github.com/sextantdb/sextant/cluster/internal/tools/feed"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/manage"
)

// withoutTightLimit removes the archive's maxmemory from items if the standby's keys would not fit under it. at is the object that
// the items belong to, and base, if set, has keys that are still to be loaded.
func (r *standbyReplay) withoutTightLimit(ctx context.Context, items []archive.Item, at *archive.Header, base *archive.Contents) ([]archive.Item, error) {
	i := slices.IndexFunc(items, isLimit)
	if i < 0 {
		return items, nil
	}
	var shards []capacity.Node
	nodes, rs := r.cluster.Primaries()
	for j, n := range nodes {
		if n.Slots.Empty() {
			continue
		}
		info, err := rs[j].ReadInfo(ctx)
		if err != nil {
			return nil, err
		}
		memory := info.Memory()
		if base != nil {
			pending := int64((*manage.SlotLoads)(&base.SlotBytes).Sum(&n.Slots))
			memory.Used += pending + info.BacklogGrowth(pending)
		}
		shards = append(shards, memory)
	}
	limit, _ := strconv.ParseInt(string(items[i].Value), 10, 64) // the nodes reject an invalid value
	obstacle := limitObstacle(limit, shards, shardsAt(at))
	if obstacle == "" {
		return items, nil
	}
	r.warn(fmt.Sprintf("the active cluster's maxmemory of %s is not applied, because %s", session.Megabytes(limit), obstacle))
	return slices.Delete(slices.Clone(items), i, i+1), nil
}

// limitObstacle returns why the shards of a standby must not take a maxmemory from an active cluster with activeShards, or "".
// With another number of shards, the standby keeps a limit that is higher per node or in total. Otherwise a smaller standby would
// fill up first, and a switchover to it would raise the limit of the larger cluster.
func limitObstacle(limit int64, shards []capacity.Node, activeShards int) string {
	n, active := int64(len(shards)), int64(activeShards)
	for _, s := range shards {
		switch {
		case limit == 0 || s.Max == limit:
		case s.Used > limit && (s.Max == 0 || s.Max > limit):
			return "the standby's keys do not fit under it"
		case active != 0 && n != active && s.Max != 0 && s.Max >= min(limit, limit/n*active):
			return "the standby has another number of shards, and its own limit is enough"
		}
	}
	return ""
}

// limitCache gives a promoted cache without a maxmemory the one that withoutTightLimit has withheld, because it would otherwise grow
// until it is killed. at is the end of the archive before the promotion.
func (p *promoter) limitCache(ctx context.Context, at *archive.Header) error {
	ctx, cancel := context.WithTimeout(ctx, session.LoadTimeout)
	defer cancel()
	items, err := p.log.SharedAt(ctx, at)
	i := slices.IndexFunc(items, isLimit)
	if err != nil || i < 0 {
		return err
	}
	var shards []capacity.Node
	nodes, rs := p.target.cluster.Primaries()
	for j, n := range nodes {
		info, err := rs[j].ReadInfo(ctx)
		if err != nil {
			return err
		} else if info["maxmemory_policy"] == "noeviction" {
			return nil
		} else if !n.Slots.Empty() {
			shards = append(shards, info.Memory())
		}
	}
	active, _ := strconv.ParseInt(string(items[i].Value), 10, 64)
	limit := cacheLimit(active, shards, shardsAt(at))
	if limit == 0 {
		return nil
	}
	items[i].Value = shared.Text(strconv.FormatInt(limit, 10))
	if err = (backup.SharedChange{Items: items[i : i+1]}).Send(ctx, p.target.cluster, "APPLY"); err == nil {
		p.warn(fmt.Sprintf("the cache had no maxmemory, and now has %s per node, for the active cluster's capacity and its own keys; "+
			"a follower with --settings may take it too", session.Megabytes(limit)))
	}
	return err
}

// cacheLimit returns the maxmemory for shards that have none, or 0 to leave them as they are.
func cacheLimit(active int64, shards []capacity.Node, activeShards int) int64 {
	if active == 0 || len(shards) == 0 || slices.ContainsFunc(shards, func(s capacity.Node) bool { return s.Max != 0 }) {
		return 0
	}
	limit := max(active, active/int64(len(shards))*int64(activeShards))
	for _, s := range shards {
		limit = max(limit, s.Used+s.Used/16) // the margin is for the first clients
	}
	return limit
}

func isLimit(item archive.Item) bool { return item.Kind == shared.Setting && item.Name == "maxmemory" }

// shardsAt returns how many shards of the active cluster had slots at the end of an object, or 0 if it does not say.
func shardsAt(h *archive.Header) (n int) {
	var at feed.Position
	if json.Unmarshal(h.Position, &at) != nil || at.Validate() != nil {
		return 0
	}
	for _, s := range at.Shards {
		if !s.Layout.Vacant() {
			n++
		}
	}
	return n
}

// excessMemory returns by how many bytes the primaries that answer exceed their maxmemory, without the buffers of clients.
func excessMemory(ctx context.Context, c *session.Cluster) (bytes int64) {
	_, rs := c.Primaries()
	for _, r := range rs {
		if info, err := r.ReadInfo(ctx); err == nil && info.Memory().Max > 0 {
			bytes += max(-info.Memory().Free()-info.Number("mem_clients_normal"), 0)
		}
	}
	return bytes
}
