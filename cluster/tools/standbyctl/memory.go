package standbyctl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// withoutTightLimit removes the archive's maxmemory from items if the standby's keys would not fit under it. at is the object that
// the items belong to, and base, if set, has keys that are still to be loaded. isShared describes the standby's own maxmemory.
func (r *standbyReplay) withoutTightLimit(ctx context.Context, items []archive.Item, at *archive.Header, base *archive.Contents, isShared bool) ([]archive.Item, error) {
	r.withheld = nil
	i := slices.IndexFunc(items, isLimit)
	if i < 0 {
		return items, nil
	}
	shards, err := r.shardMemory(ctx, base)
	if err != nil {
		return nil, err
	}
	keepsHigher := !isShared && len(shards) < shardsAt(at)
	obstacle := limitObstacle(limitOf(items[i]), shards, keepsHigher)
	if obstacle == "" {
		return items, nil
	} else if isShared {
		obstacle += "; if that lasts, a switchover passes the standby's limit to the other cluster. To prevent it, move that limit to the " +
			"nodes' configuration files, and run SHAREDSTATE RELEASE SETTING maxmemory"
	}
	if limitObstacle(limitOf(items[i]), shards, false) != "" {
		r.withheld = onlyLimit(items)
	}
	r.warn(fmt.Sprintf("the active cluster's maxmemory of %s is not applied, because %s", session.Megabytes(limitOf(items[i])), obstacle))
	return slices.Delete(slices.Clone(items), i, i+1), nil
}

// applyWithheldLimit applies the limit once the keys fit. A cache's lower limit precedes its evictions in the log.
// Fewer shards with a limit keep theirs, because their keys may fit only for a moment, as after a flush.
func (r *standbyReplay) applyWithheldLimit(ctx context.Context) error {
	if r.withheld == nil {
		return nil
	}
	shards, err := r.shardMemory(ctx, nil)
	if err != nil || limitObstacle(limitOf(r.withheld[0]), shards, len(shards) < shardsAt(&r.previous)) != "" {
		return err
	}
	withheld := r.withheld
	if r.previous.Stated > 0 { // another follower may have met a later value
		if items, err := r.log.SharedAt(ctx, &r.previous); err == nil {
			withheld = onlyLimit(items)
		}
	}
	r.withheld = nil
	if err = r.applyShared(ctx, withheld, &r.previous, nil); err != nil {
		r.withheld = withheld
	}
	return err
}

// shardMemory describes the primaries with slots. base, if set, has keys that are still to be loaded.
func (r *standbyReplay) shardMemory(ctx context.Context, base *archive.Contents) (shards []capacity.Node, _ error) {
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
	return shards, nil
}

func limitOf(item archive.Item) int64 {
	limit, _ := strconv.ParseInt(string(item.Value), 10, 64) // the nodes reject an invalid value
	return limit
}

// limitObstacle returns why the shards of a standby must not take the active cluster's maxmemory, or "".
// With keepsHigher, the standby has fewer shards, which would fill up first, and a limit that a switchover does not pass on.
func limitObstacle(limit int64, shards []capacity.Node, keepsHigher bool) string {
	for _, s := range shards {
		switch {
		case limit == 0 || s.Max != 0 && s.Max <= limit:
		case s.Used > capacity.StandbyLimit(limit):
			return "the standby's keys do not fit under it"
		case keepsHigher && s.Max != 0:
			return "the standby has fewer shards, and a higher limit of its own"
		}
	}
	return ""
}

// limitCache gives a promoted cache without a maxmemory the one that withoutTightLimit has withheld, because it would otherwise grow
// until it is killed. It does not share the limit, so the other cluster keeps its own. at is the end of the archive before the promotion.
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
		} else if !info.Evicts() {
			return nil
		} else if !n.Slots.Empty() {
			shards = append(shards, info.Memory())
		}
	}
	limit := cacheLimit(limitOf(items[i]), shards, shardsAt(at))
	if limit == 0 {
		return nil
	}
	for _, r := range p.target.cluster.Live() {
		err = cmp.Or(err, r.Do(ctx, "CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10)))
	}
	if err == nil {
		p.warn(fmt.Sprintf("the cache had no maxmemory, and now has %s per node, for the active cluster's capacity and its own keys; "+
			"add it to the nodes' configuration files, or a restart removes it", session.Megabytes(limit)))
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

var limitKey = shared.Key{Kind: shared.Setting, Name: "maxmemory"}

func isLimit(item archive.Item) bool { return item.Key == limitKey }

// onlyLimit returns the maxmemory among items, or nil.
func onlyLimit(items []archive.Item) []archive.Item {
	if i := slices.IndexFunc(items, isLimit); i >= 0 {
		return []archive.Item{items[i]}
	}
	return nil
}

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

// memoryWarnings names the primaries that will refuse writes after a promotion. It delays a promotion only briefly.
func (p *promoter) memoryWarnings(ctx context.Context) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, session.QueryTimeout)
	defer cancel()
	_, rs := p.target.cluster.Primaries()
	for _, r := range rs {
		if info, err := r.ReadInfo(ctx); err == nil && staysFull(info.Memory()) {
			warnings = append(warnings, fmt.Sprintf("%s uses %s of its maxmemory of %s and has too little to evict, so it will refuse writes with OOM; raise its maxmemory",
				r.Addr, session.Megabytes(info.Memory().Used), session.Megabytes(info.Memory().Max)))
		}
	}
	return warnings
}

// staysFull reports whether a node has less than 1% of its maxmemory free, even after it has evicted all that it may.
func staysFull(n capacity.Node) bool { return n.Max > 0 && n.Free()+n.Evictable < n.Max/100 }
