package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/membership/capacity"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// memory returns the memory account of the node whose INFO v is.
func (v vitals) memory() capacity.Node {
	n := capacity.Node{Max: v.number("maxmemory"), Used: v.number("used_memory") - v.number("mem_not_counted_for_evict")}
	switch policy := v["maxmemory_policy"]; {
	case strings.HasPrefix(policy, "allkeys"):
		n.Evictable = v.dataBytes()
	case strings.HasPrefix(policy, "volatile"):
		dbs, keys := keyspace(v)
		for _, db := range dbs {
			volatile, _ := strconv.ParseFloat(attribute(v["db"+strconv.Itoa(db)], "expires"), 64)
			n.Evictable += int64(float64(v.dataBytes()) * volatile / float64(max(keys, 1)))
		}
	}
	return n
}

// compresses reports whether the node has value-compression on.
func (v vitals) compresses() bool { return v["compression_enabled"] == "1" }

// shardCompresses reports whether a primary, whose INFO is info, and its replicas all have value-compression on. A replica ignores
// maxmemory, so it would not refuse keys that fit only compressed. If one is the obstacle, advice names it.
func (c *cluster) shardCompresses(ctx context.Context, primary string, info vitals) (compresses bool, advice string) {
	if !info.compresses() {
		return false, ""
	}
	for i := range c.nodes {
		if n := &c.nodes[i]; n.Primary == primary && c.reachable(n.ID) {
			r := c.remotes[n.ID]
			if replica, err := r.readInfo(ctx); err == nil && !replica.compresses() {
				return false, fmt.Sprintf(" The keys count at their full size, because the replica %s has value-compression off.", r.addr)
			}
		}
	}
	return true, ""
}

// dataBytes returns the memory of the keys, their values and their indexes.
func (v vitals) dataBytes() int64 {
	if _, keys := keyspace(v); keys == 0 {
		return 0
	}
	data := v.number("used_memory")
	for _, other := range []string{
		"used_memory_startup", "used_memory_scripts", "mem_clients_normal", "mem_clients_slaves", "mem_replication_backlog", "mem_aof_buffer",
		"mem_tracking_table", "mem_acl_users", "mem_logs", "mem_latency_histograms", "mem_compression",
	} {
		data -= v.number(other)
	}
	return max(data, v.number("used_memory_dataset")) // the latter leaves out the indexes
}

// backlogGrowth returns how much the replication backlog grows when the node receives size bytes.
func (v vitals) backlogGrowth(size int64) int64 {
	if v["repl_backlog_active"] != "1" {
		return 0
	}
	return max(min(size, v.number("repl_backlog_size")-v.number("mem_replication_backlog")), 0)
}

// slotSizes returns the memory of each of slots on a node whose INFO is info. If the node does not measure slots, their keys count
// at its average size.
func (r *remote) slotSizes(ctx context.Context, info vitals, slots *slot.Set) (*manage.SlotLoads, error) {
	sizes := new(manage.SlotLoads)
	if measured, err := r.slotStats(ctx, slots, sizes, "memory-bytes", statsSlots); err == nil && measured == slots.Len() {
		return sizes, r.addIndexSizes(ctx, info, slots, sizes)
	}
	contents, err := r.contentsOf(ctx, slots)
	_, keys := keyspace(info)
	average := float64(info.dataBytes()) / float64(max(keys, 1))
	for s := range slots.All {
		sizes[s] = average * float64(contents[s].keys)
	}
	return sizes, err
}

// addIndexSizes divides the node's search indexes evenly among its keys, as the source of a migration does.
func (r *remote) addIndexSizes(ctx context.Context, info vitals, slots *slot.Set, sizes *manage.SlotLoads) error {
	search, err := r.info(ctx, "INFO", "search")
	bytes := vitals(search).number("search_used_memory_indexes")
	if bytes == 0 {
		return err
	}
	contents, err := r.contentsOf(ctx, slots)
	_, keys := keyspace(info)
	for s := range slots.All {
		sizes[s] += float64(bytes) * float64(contents[s].keys) / float64(max(keys, 1))
	}
	return err
}

// readInfo returns the default sections of INFO.
func (r *remote) readInfo(ctx context.Context) (vitals, error) {
	info, err := r.info(ctx, "INFO")
	if err != nil {
		return nil, fmt.Errorf("%s: INFO: %w", r.addr, err)
	}
	return info, nil
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }

// shortage is the error for data that does not fit under a node's maxmemory.
func shortage(addr string, need, room int64, advice string) error {
	return Errorf("Nothing was changed. "+advice, "OOM: %s would receive about %s, but its maxmemory leaves room for %s", addr, megabytes(need), megabytes(max(room, 0)))
}
