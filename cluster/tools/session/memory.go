package session

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// Memory returns the memory account of the node whose INFO v is.
func (v Vitals) Memory() capacity.Node {
	n := capacity.Node{Max: v.Number("maxmemory"), Used: v.Number("used_memory") - v.Number("mem_not_counted_for_evict")}
	switch policy := v["maxmemory_policy"]; {
	case v.CacheDatabases() != "":
		n.Evictable = min(v.Number("mem_cache_databases"), v.DataBytes())
		return n // the node has left out its blessed keys
	case strings.HasPrefix(policy, "allkeys"):
		n.Evictable = v.DataBytes()
	case strings.HasPrefix(policy, "volatile"):
		dbs, keys := Keyspace(v)
		for _, db := range dbs {
			volatile, _ := strconv.ParseFloat(Attribute(v["db"+strconv.Itoa(db)], "expires"), 64)
			n.Evictable += int64(float64(v.DataBytes()) * volatile / float64(max(keys, 1)))
		}
	}
	if _, keys := Keyspace(v); keys > 0 { // assumes that blessed keys have the mean size, and that the policy covers them
		blessed := float64(v.DataBytes()) * float64(v.Number("blessed_keys")) / float64(keys)
		n.Evictable = max(n.Evictable-int64(blessed), 0)
	}
	return n
}

// CacheDatabases returns the node's maxmemory-cache-databases.
func (v Vitals) CacheDatabases() string { return v["maxmemory_cache_databases"] }

// Evicts reports whether the node evicts any keys at maxmemory.
func (v Vitals) Evicts() bool {
	return v["maxmemory_policy"] != "noeviction" || v.CacheDatabases() != ""
}

// Compresses reports whether the node has value-compression on.
func (v Vitals) Compresses() bool { return v["compression_enabled"] == "1" }

// ShardCompresses reports whether a primary, whose INFO is info, and its replicas all have value-compression on. A replica ignores
// maxmemory, so it would not refuse keys that fit only compressed. If one is the obstacle, advice names it.
func (c *Cluster) ShardCompresses(ctx context.Context, primary string, info Vitals) (compresses bool, advice string) {
	if !info.Compresses() {
		return false, ""
	}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Primary == primary && c.Reachable(n.ID) {
			r := c.Remotes[n.ID]
			if replica, err := r.ReadInfo(ctx); err == nil && !replica.Compresses() {
				return false, fmt.Sprintf(" The keys count at their full size, because the replica %s has value-compression off.", r.Addr)
			}
		}
	}
	return true, ""
}

// DataBytes returns the memory of the keys, their values and their indexes.
func (v Vitals) DataBytes() int64 {
	if _, keys := Keyspace(v); keys == 0 {
		return 0
	}
	data := v.Number("used_memory")
	for _, other := range []string{
		"used_memory_startup", "used_memory_scripts", "mem_clients_normal", "mem_clients_slaves", "mem_replication_backlog", "mem_aof_buffer",
		"mem_tracking_table", "mem_acl_users", "mem_logs", "mem_latency_histograms", "mem_compression",
	} {
		data -= v.Number(other)
	}
	return max(data, v.Number("used_memory_dataset")) // the latter leaves out the indexes
}

// BacklogGrowth returns how much the replication backlog grows when the node receives size bytes.
func (v Vitals) BacklogGrowth(size int64) int64 {
	if v["repl_backlog_active"] != "1" {
		return 0
	}
	return max(min(size, v.Number("repl_backlog_size")-v.Number("mem_replication_backlog")), 0)
}

// SlotSizes returns the memory of each of slots on a node whose INFO is info. If the node does not measure slots, their keys count
// at its average size.
func (r *Remote) SlotSizes(ctx context.Context, info Vitals, slots *slot.Set) (*manage.SlotLoads, error) {
	sizes := new(manage.SlotLoads)
	if info.CacheDatabases() != "" { // with PROTECTED, the node measures every key instead of a sample
		if measured, err := r.SlotStats(ctx, slots, sizes, "memory-bytes", StatsSlots, "PROTECTED"); err == nil && measured == slots.Len() {
			return sizes, r.addIndexSizes(ctx, info, slots, sizes)
		}
	}
	if measured, err := r.SlotStats(ctx, slots, sizes, "memory-bytes", StatsSlots); err == nil && measured == slots.Len() {
		return sizes, r.addIndexSizes(ctx, info, slots, sizes)
	}
	contents, err := r.ContentsOf(ctx, slots)
	_, keys := Keyspace(info)
	average := float64(info.DataBytes()) / float64(max(keys, 1))
	for s := range slots.All {
		sizes[s] = average * float64(contents[s].Keys)
	}
	return sizes, err
}

// addIndexSizes divides the node's search indexes evenly among its keys, as the source of a migration does.
func (r *Remote) addIndexSizes(ctx context.Context, info Vitals, slots *slot.Set, sizes *manage.SlotLoads) error {
	search, err := r.Info(ctx, "INFO", "search")
	bytes := Vitals(search).Number("search_used_memory_indexes")
	if bytes == 0 {
		return err
	}
	contents, err := r.ContentsOf(ctx, slots)
	_, keys := Keyspace(info)
	for s := range slots.All {
		sizes[s] += float64(bytes) * float64(contents[s].Keys) / float64(max(keys, 1))
	}
	return err
}

// ReadInfo returns the default sections of INFO.
func (r *Remote) ReadInfo(ctx context.Context) (Vitals, error) {
	info, err := r.Info(ctx, "INFO")
	if err != nil {
		return nil, fmt.Errorf("%s: INFO: %w", r.Addr, err)
	}
	return info, nil
}

func Megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }

// Shortage is the error for data that does not fit under a node's maxmemory.
func Shortage(addr string, need, room int64, advice string) error {
	return Errorf("Nothing was changed. "+advice, "OOM: %s would receive about %s, but its maxmemory leaves room for %s", addr, Megabytes(need), Megabytes(max(room, 0)))
}

// StatsSlots is how many slots one CLUSTER SLOT-STATS covers. The server estimates the memory of larger requests.
const StatsSlots = 64

// SlotStats stores one metric for each of slots that the node owns, and returns their number. A request covers step slots.
func (r *Remote) SlotStats(ctx context.Context, slots *slot.Set, loads *manage.SlotLoads, metric string, step int, options ...string) (n int, _ error) {
	for first, more := slots.Next(0); more; first, more = slots.Next(int(first) + step) {
		last := min(int(first)+step, slot.Count) - 1
		argv := []string{"CLUSTER", "SLOT-STATS", "SLOTSRANGE", strconv.Itoa(int(first)), strconv.Itoa(last)}
		if metric != protectedBytes { // DETAILED would also measure the caches
			argv = append(argv, "DETAILED")
		}
		reply, err := r.Call(ctx, ReplyTimeout, append(argv, options...)...)
		if err != nil {
			return 0, err
		}
		for _, entry := range reply.Elems {
			if len(entry.Elems) != 2 || entry.Elems[0].Int < 0 || entry.Elems[0].Int >= slot.Count {
				return 0, errors.New("unexpected reply")
			}
			value, counted := entry.Elems[1].Get(metric)
			if !counted {
				return 0, fmt.Errorf("it does not count %s per slot", metric)
			}
			if s := slot.Slot(entry.Elems[0].Int); slots.Has(s) {
				loads[s], n = float64(value.Int), n+1
			}
		}
	}
	return n, nil
}
