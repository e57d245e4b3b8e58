package info

import (
	"strconv"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

func (n *Node) registerStats(s *stat.Section, keyspace *stat.Sample[store.Stats]) {
	net, d := &n.Server.Stats, &n.Dispatcher.Stats
	n.registerCalls(s)
	perSecond := func(of func(*sample) int64) func() int64 { return func() int64 { return n.rates.perSecond(of) } }
	s.Int("instantaneous_ops_per_sec", "commands per second", stat.Gauge, perSecond(func(r *sample) int64 { return r.ops }))
	s.Counted("total_net_input_bytes", "bytes read from clients", &net.NetInput)
	s.Counted("total_net_output_bytes", "bytes written to clients", &net.NetOutput)
	n.registerReplTraffic(s)
	kbps := func(name string, of func(*sample) int64) {
		s.Float(name, "KiB a second", stat.Gauge, 2, func() float64 { return float64(n.rates.perSecond(of)) / 1024 })
	}
	kbps("instantaneous_input_kbps", func(r *sample) int64 { return r.in })
	kbps("instantaneous_output_kbps", func(r *sample) int64 { return r.out })
	kbps("instantaneous_input_repl_kbps", func(r *sample) int64 { return r.replIn })
	kbps("instantaneous_output_repl_kbps", func(r *sample) int64 { return r.replOut })
	s.Counted("rejected_connections", "connections turned away at maxclients", &net.Rejected)
	n.Repl.RegisterStats(s)
	keyspace.Int("expired_keys", "keys deleted on expiry", stat.Count, func(k store.Stats) int64 { return k.ExpiredKeys })
	keyspace.Int("expired_subkeys", "hash fields and set members deleted on expiry", stat.Count, func(k store.Stats) int64 { return k.ExpiredFields })
	s.Float("expired_stale_perc", "estimated percentage of keys with a TTL that have expired but are not deleted yet", stat.Gauge, 2, n.StalePercent)
	s.Counted("expired_time_cap_reached_count", "expiry rounds that ran out of time", &d.ExpireStopped)
	s.Int("expire_cycle_cpu_milliseconds", "time spent in expiry rounds", stat.Count, func() int64 { return d.ExpireNs.Load() / 1e6 })
	s.Counted("evicted_keys", "keys evicted at maxmemory", &d.Evicted)
	keyspace.Int("blessed_keys", "keys that BLESS protects from eviction", stat.Gauge, func(k store.Stats) int64 { return k.BlessedKeys })
	s.Counted("lock_waits", "requests that waited for a script or for a contended stripe", &d.LockWaits)
	s.Counted("evicted_clients", "clients closed at maxmemory-clients", &net.Evicted)
	s.Int("total_eviction_exceeded_time", "milliseconds above maxmemory", stat.Count, func() int64 {
		_, total := n.Dispatcher.OverMemory()
		return total.Milliseconds()
	})
	s.OnReset(d.OverNs.Reset)
	s.Int("current_eviction_exceeded_time", "milliseconds since memory use exceeded maxmemory", stat.Gauge, func() int64 {
		current, _ := n.Dispatcher.OverMemory()
		return current.Milliseconds()
	})
	keyspace.Int("keyspace_hits", "lookups that found a key", stat.Count, func(k store.Stats) int64 { return k.Hits })
	keyspace.Int("keyspace_misses", "lookups of a missing key", stat.Count, func(k store.Stats) int64 { return k.Misses })
	n.registerPubSub(s)
	s.Int("tracking_total_keys", "keys that clients may cache", stat.Gauge, n.trackingGauge((*tracking.Table).Keys))
	s.Int("tracking_total_items", "tracked pairs of key and client", stat.Gauge, n.trackingGauge((*tracking.Table).Items))
	s.Int("tracking_total_prefixes", "prefixes tracked in broadcast mode", stat.Gauge, n.trackingGauge((*tracking.Table).Prefixes))
	s.Text("latest_fork_usec", "microseconds that the last snapshot, where Redis forks, stopped everything", func() string {
		_, took := n.Snapshots.Cuts()
		return strconv.FormatInt(took.Microseconds(), 10)
	})
	s.Int("total_forks", "snapshots begun, where Redis forks", stat.Count, func() int64 { cuts, _ := n.Snapshots.Cuts(); return cuts })
	s.Int("migrate_cached_sockets", "connections kept for the next MIGRATE", stat.Gauge, func() int64 { return int64(n.Mover.Idle()) })
	s.Int("slave_expires_tracked_keys", "keys that clients of this replica gave an expiry time", stat.Gauge, d.OwnExpires.Load)
	s.Int("active_defrag_hits", "blocks moved by defragmentation", stat.Count, func() int64 { return n.DefragMoves() })
	s.Int("active_defrag_misses", "", stat.Count, zero)
	s.Int("active_defrag_key_hits", "keys moved by defragmentation", stat.Count, n.DefragKeyMoves)
	s.Int("active_defrag_key_misses", "", stat.Count, zero)
	s.Int("total_active_defrag_time", "milliseconds during which defragmentation was running", stat.Count, func() int64 {
		return n.Dispatcher.Defrag().Total.Milliseconds()
	})
	s.Int("current_active_defrag_time", "milliseconds of the current defragmentation run", stat.Gauge, func() int64 {
		return n.Dispatcher.Defrag().Current.Milliseconds()
	})
	s.Counted("unexpected_error_replies", "commands of the primary that failed here", &n.Repl.Counters.ApplyErrors)
	n.registerConnections(s, &n.Repl.Counters.OutputLimit)
	s.Int("instantaneous_eventloop_cycles_per_sec", "event loop cycles per second", stat.Gauge, perSecond(func(r *sample) int64 { return r.rounds }))
	s.Int("instantaneous_eventloop_duration_usec", "recent average duration of an event loop cycle in microseconds", stat.Gauge, n.rates.roundMicros)
	n.registerDenials(s)
	s.OnReset(func() {
		n.ACLLog.ResetCounts()
		n.Store.ResetStats()
		n.Scripts.ResetStats()
		n.ResetPeak()
		for _, c := range []*stat.Counter{&net.RoundNs, &net.TickNs} {
			c.Reset()
		}
		net.LongestRoundNs.Set(0)
		net.MostCommands.Set(0)
		n.rates.reset() // last: a reading before is one of the old counters
	})
}

func (f *Frontend) registerCalls(s *stat.Section) {
	s.Counted("total_connections_received", "connections accepted", &f.Server.Stats.Accepted)
	var base atomic.Int64 // what the event loops' own counts had reached at the last CONFIG RESETSTAT
	s.Int("total_commands_processed", "commands run", stat.Count, func() int64 { return f.Dispatcher.Commands() - base.Load() })
	s.OnReset(func() { base.Store(f.Dispatcher.Commands()) })
}

// registerConnections adds the lag counters to the output buffer disconnections.
func (f *Frontend) registerConnections(s *stat.Section, lag ...*stat.Counter) {
	net := &f.Server.Stats
	s.Int("total_error_replies", "error replies sent", stat.Count, f.Commands.ErrorReplies)
	s.Int("log_lines_dropped", "log lines lost because the destination was blocked or failing", stat.Count, f.LogDropped)
	s.Int("audit_records_written", "records written to the audit log", stat.Count, func() int64 { return f.Audit.Stats().Written })
	s.Int("audit_records_dropped", "audit records lost because the destination was blocked, slow or failing", stat.Count, func() int64 { return f.Audit.Stats().Dropped })
	s.Int("audit_queue_bytes", "memory of the audit records that wait to be written", stat.Gauge, func() int64 { return f.Audit.Stats().QueuedBytes })
	s.Counted("dump_payload_sanitizations", "RESTORE payloads validated", f.PayloadsValidated)
	s.Counted("total_reads_processed", "reads from client sockets", &net.Reads)
	s.Counted("total_writes_processed", "writes to client sockets", &net.Writes)
	s.Counted("io_uring_requests", "socket reads and writes batched through io_uring", &net.Together)
	s.Counted("event_loop_moves", "moves of a connection to another event loop", &net.Moved)
	threaded := boolInt(f.Loops > 1)
	s.Int("io_threaded_reads_processed", "socket reads, if there are several event loops", stat.Count, func() int64 { return threaded * net.Reads.Load() })
	s.Int("io_threaded_writes_processed", "socket writes, if there are several event loops", stat.Count, func() int64 { return threaded * net.Writes.Load() })
	s.Counted("client_query_buffer_limit_disconnections", "clients closed for too long a request", &net.QueryLimit)
	s.Counted("client_output_buffer_limit_disconnections", "clients closed for unread replies, and replicas for their lag", append([]*stat.Counter{&net.OutputLimit}, lag...)...)
	s.Counted("client_departed_disconnections", "clients whose waiting requests were dropped because they left while nearly all of maxclients were in use", &net.DepartedClosed)
	s.Counted("client_idle_disconnections", "clients closed by timeout", &net.IdleClosed)
	s.Counted("client_unauthenticated_disconnections", "clients disconnected before authentication", &net.UnauthLimit)
	s.Counted("client_protocol_errors", "clients closed for a protocol error", &net.BadProtocol)
	s.Counted("accept_failures", "accepts that failed", &net.AcceptFails)
	s.Counted("dropped_pushes", "messages to clients that were closing", &net.PushDropped)
	s.Int("reply_buffer_shrinks", "", stat.Count, zero)
	s.Int("reply_buffer_expands", "", stat.Count, zero)
	s.Counted("eventloop_cycles", "rounds of the event loops", &net.Rounds)
	s.Int("eventloop_duration_sum", "microseconds between the polls of the event loops", stat.Count, micros(net.RoundNs.Load))
	s.Int("eventloop_duration_cmd_sum", "microseconds that event loops spent in commands", stat.Count, f.Commands.Micros)
}

func (f *Frontend) registerDenials(s *stat.Section) {
	denied := func(name, help string, why acl.Reason) {
		s.Int(name, help, stat.Count, func() int64 { return f.ACLLog.Count(why) })
	}
	denied("acl_access_denied_auth", "passwords and users refused", acl.DeniedAuth)
	denied("acl_access_denied_cmd", "calls refused for their command", acl.DeniedCommand)
	denied("acl_access_denied_key", "calls refused for a key", acl.DeniedKey)
	denied("acl_access_denied_channel", "calls refused for a channel", acl.DeniedChannel)
	denied("acl_access_denied_tls_cert", "client certificates that named no enabled user", acl.DeniedTLSCert)
	denied("acl_access_denied_db", "calls refused for a database", acl.DeniedDatabase)
}

func (n *Node) registerDebug(s *stat.Section) {
	net := &n.Server.Stats
	s.Int("eventloop_duration_aof_sum", "always 0: not measured", stat.Count, zero)
	s.Int("eventloop_duration_cron_sum", "microseconds spent in periodic work", stat.Count, micros(net.TickNs.Load))
	s.Int("eventloop_duration_max", "microseconds of the longest round", stat.Gauge, micros(net.LongestRoundNs.Load))
	s.Int("eventloop_cmd_per_cycle_max", "most requests of one round", stat.Gauge, net.MostCommands.Load)
}

func (n *Node) registerReplTraffic(s *stat.Section) {
	s.Counted("total_net_repl_input_bytes", "bytes received over replication links", &n.Repl.Counters.InputBytes)
	s.Counted("total_net_repl_output_bytes", "bytes sent over replication links", &n.Repl.Counters.OutputBytes)
}

// registerPubSub adds the numbers of subscriptions to INFO's stats.
func (f *Frontend) registerPubSub(s *stat.Section) {
	kind := func(name, help string, k channel.Kind) {
		s.Int(name, help, stat.Gauge, func() int64 { return f.Channels.Names(k) })
	}
	kind("pubsub_channels", "channels with subscribers", channel.Channel)
	kind("pubsub_patterns", "patterns with subscribers", channel.Pattern)
	kind("pubsubshard_channels", "shard channels with subscribers", channel.Shard)
	s.Int("pubsub_subscription_bytes", "memory of the subscriptions", stat.Gauge, f.Channels.Bytes)
}
