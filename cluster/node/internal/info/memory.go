package info

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// Memory is a node's memory accounting in bytes, as reported by INFO memory and MEMORY STATS.
type Memory struct {
	Used, RSS, Peak, Overhead, Dataset int64
	Allocated, Active, Resident        int64 // arena: live blocks, pages with live blocks, all pages
	Clients, Replicas                  int64
	UncountedWorking                   int64 // working memory in Used that maxmemory leaves out
	Caches, Protected                  int64 // estimates of the cache databases, and of the rest without working memory; 0 without such databases
	Parts                              Overhead
}

// Overhead is the memory beside the keyspace that has no counter of its own, in bytes.
type Overhead struct {
	Startup, Backlog, Functions, Interpreters, Users, Logs, Histograms, Compression int64
}

// Total is the sum of all fields.
func (o Overhead) Total() int64 {
	return o.Startup + o.Backlog + o.Functions + o.Interpreters + o.Users + o.Logs + o.Histograms + o.Compression
}

func (n *Node) registerMemory(s, stats *stat.Section, keyspace *stat.Sample[store.Stats]) {
	now := stat.Sampled(s, n.Memory)
	both := func(name, help string, f func(Memory) int64) {
		now.Int(name, help, stat.Gauge, f)
		now.Text(name+"_human", "", func(m Memory) string { return human(f(m)) })
	}
	both("used_memory", "bytes of data and buffers", func(m Memory) int64 { return m.Used })
	both("used_memory_rss", "resident bytes of the process", func(m Memory) int64 { return m.RSS })
	both("used_memory_peak", "peak of used_memory", func(m Memory) int64 { return m.Peak })
	now.Text("used_memory_peak_perc", "", func(m Memory) string { return percent(m.Used, m.Peak) })
	now.Int("used_memory_overhead", "bytes that are not keys and values", stat.Gauge, func(m Memory) int64 { return m.Overhead })
	now.Int("used_memory_startup", "bytes used when the node started", stat.Gauge, func(m Memory) int64 { return m.Parts.Startup })
	now.Int("used_memory_dataset", "bytes of keys and values", stat.Gauge, func(m Memory) int64 { return m.Dataset })
	now.Text("used_memory_dataset_perc", "", func(m Memory) string { return percent(m.Dataset, m.Used-m.Parts.Startup) })
	now.Int("allocator_allocated", "bytes of the arena's blocks", stat.Gauge, func(m Memory) int64 { return m.Allocated })
	now.Int("allocator_active", "bytes of arena pages in use", stat.Gauge, func(m Memory) int64 { return m.Active })
	now.Int("allocator_resident", "bytes the arena holds from the system", stat.Gauge, func(m Memory) int64 { return m.Resident })
	total := process.SystemMemory()
	s.Int("total_system_memory", "", stat.Gauge, func() int64 { return total })
	s.Constant("total_system_memory_human", human(total))
	engine := stat.Sampled(s, n.Scripts.Numbers)
	scripts := func(name, help string, f func(lua.Numbers) int64) { engine.Int(name, help, stat.Gauge, f) }
	vms := func(m lua.Numbers) int64 { return m.EvalVMBytes + m.FunctionVMBytes }
	code := func(m lua.Numbers) int64 { return m.ScriptBytes + m.FunctionBytes }
	scripts("used_memory_vm_eval", "bytes of idle Lua VMs for scripts", func(m lua.Numbers) int64 { return m.EvalVMBytes })
	scripts("used_memory_lua", "", func(m lua.Numbers) int64 { return m.EvalVMBytes })
	engine.Text("used_memory_lua_human", "", func(m lua.Numbers) string { return human(m.EvalVMBytes) })
	scripts("used_memory_scripts_eval", "bytes of cached scripts", func(m lua.Numbers) int64 { return m.ScriptBytes })
	scripts("number_of_cached_scripts", "", func(m lua.Numbers) int64 { return m.Scripts })
	engine.In(stats).Int("evicted_scripts", "EVAL scripts evicted from the cache", stat.Count, func(m lua.Numbers) int64 { return m.EvictedScripts })
	scripts("number_of_functions", "", func(m lua.Numbers) int64 { return m.Functions })
	scripts("number_of_libraries", "", func(m lua.Numbers) int64 { return m.Libraries })
	scripts("used_memory_vm_functions", "bytes of idle Lua VMs for functions", func(m lua.Numbers) int64 { return m.FunctionVMBytes })
	scripts("used_memory_vm_total", "", vms)
	engine.Text("used_memory_vm_total_human", "", func(m lua.Numbers) string { return human(vms(m)) })
	scripts("used_memory_functions", "bytes of function libraries", func(m lua.Numbers) int64 { return m.FunctionBytes })
	scripts("used_memory_scripts", "", code)
	engine.Text("used_memory_scripts_human", "", func(m lua.Numbers) string { return human(code(m)) })
	s.Int("maxmemory", "bound of used_memory, 0 for none", stat.Gauge, func() int64 { return n.Config.Now().MaxMemory })
	s.Text("maxmemory_human", "", func() string { return human(n.Config.Now().MaxMemory) })
	s.Text("maxmemory_policy", "", func() string { return config.ReportedPolicy(n.Config.Now()).String() })
	s.Text("maxmemory_cache_databases", "", func() string { return n.Config.Now().MaxMemoryCacheDatabases.String() })
	s.Text("maxmemory_cache_policy", "", func() string { return n.Config.Now().MaxMemoryCachePolicy.String() })
	now.Int("mem_cache_databases", "estimated bytes of the keys in maxmemory-cache-databases", stat.Gauge, func(m Memory) int64 { return m.Caches })
	now.Int("mem_protected", "estimated bytes of the other data on a node with cache databases", stat.Gauge, func(m Memory) int64 { return m.Protected })
	now.Float("allocator_frag_ratio", "bytes of pages in use per byte of blocks", stat.Gauge, 2, func(m Memory) float64 { return ratio(m.Active, m.Allocated) })
	now.Int("allocator_frag_bytes", "bytes of pages in use that are in no block", stat.Gauge, func(m Memory) int64 { return m.Active - m.Allocated })
	now.Float("allocator_rss_ratio", "", stat.Gauge, 2, func(m Memory) float64 { return ratio(m.Resident, m.Active) })
	now.Int("allocator_rss_bytes", "bytes of free pages", stat.Gauge, func(m Memory) int64 { return m.Resident - m.Active })
	now.Float("rss_overhead_ratio", "", stat.Gauge, 2, func(m Memory) float64 { return ratio(m.RSS, m.Resident) })
	now.Int("rss_overhead_bytes", "", stat.Gauge, func(m Memory) int64 { return m.RSS - m.Resident })
	now.Float("mem_fragmentation_ratio", "resident bytes per byte of used_memory", stat.Gauge, 2, func(m Memory) float64 { return ratio(m.RSS, m.Used) })
	now.Int("mem_fragmentation_bytes", "", stat.Gauge, func(m Memory) int64 { return m.RSS - m.Used })
	now.Int("mem_not_counted_for_evict", "buffers that maxmemory leaves out", stat.Gauge, func(m Memory) int64 {
		return max(0, m.Parts.Backlog-n.Config.Now().ReplBacklogSize) + m.UncountedWorking
	})
	s.Int("mem_working", "bytes of requests, replies and other working memory", stat.Gauge, n.Dispatcher.Budget().Used)
	s.Int("mem_working_waiters", "clients that wait for working memory", stat.Gauge, n.MemoryWaiters)
	now.Int("mem_replication_backlog", "", stat.Gauge, func(m Memory) int64 { return m.Parts.Backlog })
	now.Int("mem_total_replication_buffers", "", stat.Gauge, func(m Memory) int64 { return m.Parts.Backlog })
	now.Int("mem_clients_slaves", "", stat.Gauge, func(m Memory) int64 { return m.Replicas })
	now.Int("mem_clients_normal", "", stat.Gauge, func(m Memory) int64 { return m.Clients })
	s.Int("mem_clients_blocked", "bytes of blocked and postponed commands, within mem_clients_normal", stat.Gauge, n.Dispatcher.Stats.BlockedBytes.Load)
	s.Int("mem_reserve_used", "bytes that client state has grown by since the node became full", stat.Gauge, n.Dispatcher.ReserveUsed)
	s.Int("mem_tracking_table", "bytes of the keys tracked for client-side caching", stat.Gauge, n.Dispatcher.Tracking().Bytes)
	keyspace.Int("mem_collection_headers", "bytes of collections on Go's heap", stat.Gauge, func(k store.Stats) int64 { return k.HeapBytes })
	s.Int("mem_stream_pending", "bytes of the pending entries of consumer groups, within used_memory_dataset", stat.Gauge, n.Store.PendingEntryBytes)
	now.Int("mem_acl_users", "bytes of ACL users", stat.Gauge, func(m Memory) int64 { return m.Parts.Users })
	now.Int("mem_logs", "bytes of the slow log, the command logs and the ACL log", stat.Gauge, func(m Memory) int64 { return m.Parts.Logs })
	now.Int("mem_latency_histograms", "bytes of the event loops' latency histograms", stat.Gauge, func(m Memory) int64 { return m.Parts.Histograms })
	s.Int("mem_eviction_history", "bytes in which allkeys-adaptive remembers evicted keys", stat.Gauge, n.Store.EvictionHistoryBytes)
	now.Int("mem_compression", "bytes of compression dictionaries and samples", stat.Gauge, func(m Memory) int64 { return m.Parts.Compression })
	s.Int("mem_slab_slack", "bytes of partly filled slabs that count towards maxmemory", stat.Gauge, n.Store.ExcessSlackBytes)
	s.Int("mem_buffer_pools", "bytes of free buffers that event loops keep for reuse", stat.Gauge, n.Server.PoolBytes)
	s.Int("mem_cluster_links", "buffers of the connections with other nodes", stat.Gauge, n.BusMemory)
	s.Int("mem_aof_buffer", "bytes not yet written to the AOF", stat.Gauge, func() int64 { return n.Persist.AOF.Info().LagBytes })
	s.Constant("mem_allocator", "sextant-arena")
	s.Int("mem_go_heap", "bytes of Go's heap", stat.Gauge, n.GoHeap)
	s.Int("active_defrag_running", "defragmentation moved a block in the last second", stat.Gauge, func() int64 { return boolInt(n.Dispatcher.Defrag().Running) })
	keyspace.Int("lazyfree_pending_objects", "flushed keys and very large deleted values that wait to be freed", stat.Gauge, func(k store.Stats) int64 { return k.LazyPending })
	keyspace.Int("lazyfreed_objects", "flushed keys and very large deleted values that were freed in the background", stat.Count, func(k store.Stats) int64 { return k.LazyFreed })
	s.Int("compression_enabled", "value-compression is on", stat.Gauge, func() int64 { return boolInt(n.Store.Compresses()) })
	compression := stat.Sampled(s, n.Store.CompressionStats)
	compression.Int("compression_values", "values, and nodes of lists and streams, that are stored compressed", stat.Gauge, func(c store.CompressionStats) int64 { return c.Values })
	compression.Int("compression_saved_bytes", "bytes by which compression has shortened values", stat.Gauge, func(c store.CompressionStats) int64 { return c.SavedBytes })
	compression.Int("compression_dictionaries", "compression dictionaries in use", stat.Gauge, func(c store.CompressionStats) int64 { return c.Dictionaries })
	compression.Int("compression_backlog_keys", "recently used collections that wait for compression", stat.Gauge, func(c store.CompressionStats) int64 { return c.Backlog })
	compression.Int("compression_scan_in_progress", "existing values are being compressed", stat.Gauge, func(c store.CompressionStats) int64 { return boolInt(c.Scanning) })
}
