package metrics

import (
	"cmp"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store/stat"
)

// Process is what both data nodes and Sentinels export.
type Process struct {
	Version, Mode     string
	Stats             *stat.Registry
	Commands          *observe.Commands
	NotLive, NotReady func() string // the reason, or ""
}

var latencyBounds = []float64{1e-6, 5e-6, 10e-6, 25e-6, 100e-6, 250e-6, 0.001, 0.0025, 0.01, 0.025, 0.1, 0.25, 1}

// conventionalNames gives the main INFO fields a second name that follows Prometheus conventions.
var conventionalNames = map[string]struct{ name, help string }{
	"used_memory":                    {"memory_used_bytes", "Memory in use."},
	"used_memory_rss":                {"memory_resident_bytes", "Resident set size."},
	"maxmemory":                      {"memory_max_bytes", "The maxmemory limit, or 0."},
	"total_commands_processed":       {"commands_total", "Commands executed."},
	"total_connections_received":     {"connections_received_total", "Client connections accepted."},
	"rejected_connections":           {"connections_rejected_total", "Client connections refused."},
	"total_net_input_bytes":          {"network_received_bytes_total", "Bytes received."},
	"total_net_output_bytes":         {"network_sent_bytes_total", "Bytes sent."},
	"keyspace_hits":                  {"keyspace_hits_total", "Lookups that found their key."},
	"keyspace_misses":                {"keyspace_misses_total", "Lookups that did not find their key."},
	"evicted_keys":                   {"evicted_keys_total", "Keys evicted at maxmemory."},
	"expired_keys":                   {"expired_keys_total", "Keys deleted because they expired."},
	"rdb_last_save_time":             {"rdb_last_save_timestamp_seconds", "Time of the last snapshot, or of the start."},
	"last_backup_time":               {"last_backup_timestamp_seconds", "Time of the last complete backup of the cluster, or 0."},
	"connected_slaves":               {"connected_replicas", "Replicas connected to this node."},
	"sync_full":                      {"replication_full_syncs_total", "Full syncs served."},
	"repl_apply_errors":              {"replication_apply_errors_total", "Replicated commands that failed on this node."},
	"strict_replies_in_doubt":        {"strict_replies_in_doubt_total", "INDOUBT replies."},
	"cluster_rejects":                {"cluster_rejects_total", "Bus connections refused."},
	"slot_migrations_completed":      {"slot_migrations_completed_total", "Atomic slot migrations that succeeded."},
	"slot_migrations_failed":         {"slot_migrations_failed_total", "Atomic slot migrations that failed."},
	"slot_migration_sent_bytes":      {"slot_migration_sent_bytes_total", "Bytes sent by atomic slot migrations."},
	"slot_migration_bytes_remaining": {"slot_migration_remaining_bytes", "Bytes that running slot migrations have yet to send."},
}

func (p Process) collect(s sink) {
	s.gauge("build_info", "Always 1; the labels describe the server.", 1, "version", p.Version, "goversion", runtime.Version(), "mode", p.Mode)
	s.flag("live", "Whether /livez succeeds.", p.NotLive() == "")
	s.flag("ready", "Whether /readyz succeeds.", p.NotReady() == "")
	for _, series := range p.Stats.Series() {
		s.series(series)
		if alias, ok := conventionalNames[series.Name]; ok {
			series.Name, series.Help = alias.name, alias.help
			s.series(series)
		}
	}
	for _, d := range p.Commands.Distributions(latencyBounds) {
		desc := describe("command_duration_seconds", "Execution time of commands, without waiting and network time.", "command", d.Command)
		s.send(prometheus.NewConstHistogram(desc, d.Count, d.Seconds, d.AtMost))
	}
}

func (s sink) series(series stat.Series) {
	kind := prometheus.GaugeValue
	if series.Kind == stat.Count {
		kind = prometheus.CounterValue
	}
	help := cmp.Or(series.Help, "The INFO field "+series.Name+".")
	for label, value := range series.Values {
		var labels []string
		if series.Label != "" {
			labels = []string{series.Label, label}
		}
		s.sample(kind, series.Name, help, value, labels...)
	}
}
