package config

import (
	"fmt"
	"slices"
	"strings"
)

// laterDirectives lists Redis 8 and Valkey 9 directives that are accepted and ignored, so that a node can
// start from the configuration file of the server it replaces.
var laterDirectives = [...]struct{ name, initial, why string }{
	{"active-defrag-cycle-us", "500", "defragmentation paces itself"},
	{"aof-load-corrupt-tail-max-size", "0", "a corrupt AOF is refused; aof-load-truncated covers an incomplete last command"},
	{"array-slice-size", "4096", "the layout of arrays is not configurable"},
	{"array-sparse-kmax", "10", "the layout of arrays is not configurable"},
	{"array-sparse-kmin", "5", "the layout of arrays is not configurable"},
	{"backup-sealed-ttl", "0", "there is no BACKUP command; use sextant cluster backup"},
	{"backupdirname", "backupdir", "there is no BACKUP command; use sextant cluster backup"},
	{"bgsave-default-method", "fork", "the node never forks"},
	{"bitmap-default-roaring", "no", "bitmaps are always strings"},
	{"cluster-bus-port-protected-mode", "yes", "the bus is protected by cluster-bus-auth and protected-mode"},
	{"cluster-compatibility-sample-ratio", "0", "nothing is sampled"},
	{"cluster-config-save-behavior", "sync", "votes are always made durable"},
	{"cluster-message-gossip-perc", "10", "the amount of gossip is not configurable"},
	{"cluster-replica-priority", "0", "a failover chooses the replica; cluster-replica-no-failover excludes one"},
	{"cluster-slot-migration-handoff-max-lag-bytes", "1048576", "the limits of slot migration are not configurable"},
	{"cluster-slot-migration-log-max-len", "1000", "the limits of slot migration are not configurable"},
	{"cluster-slot-migration-max-archived-tasks", "32", "the limits of slot migration are not configurable"},
	{"cluster-slot-migration-sync-buffer-drain-timeout", "60000", "the limits of slot migration are not configurable"},
	{"cluster-slot-migration-write-pause-timeout", "10000", "the limits of slot migration are not configurable"},
	{"config-rewrite-source-aware", "no", "CONFIG REWRITE has one mode"},
	{"debug-context", "", "crash reports do not include it"},
	{"extended-redis-compatibility", "no", "the node always reports itself as Redis, with reported-redis-version"},
	{"forkless-infrastructure-enabled", "no", "the node never forks"},
	{"forkless-policy", "require-fork", "the node never forks"},
	{"hash-max-template-entries", "0", "hashes do not share field names"},
	{"hash-min-template-entries", "0", "hashes do not share field names"},
	{"hash-rdb-load-max-template-entries", "0", "hashes do not share field names"},
	{"hash-rdb-load-min-template-entries", "0", "hashes do not share field names"},
	{"hash-rdb-load-template-disassembly-threshold", "0", "hashes do not share field names"},
	{"hash-seed", "", "seeds are chosen at the start"},
	{"hotkeys-sampling-percentage", "1", "hot keys are tracked only by the HOTKEYS command"},
	{"hotkeys-top-k", "0", "hot keys are tracked only by the HOTKEYS command"},
	{"hotkeys-window-seconds", "1", "hot keys are tracked only by the HOTKEYS command"},
	{"io-threads-always-active", "no", "set event-loops to keep all event loops active"},
	{"io-threads-client-types", "all", "the event loops serve all clients"},
	{"json-auto-create-deep-paths", "no", "JSON writes never create missing parents"},
	{"key-memory-histograms", "no", "INFO keysizes counts elements"},
	{"lazyexpire-nested-arbitrary-keys", "yes", "lazy expiry is not configurable"},
	{"lookahead", "16", "pipelined requests are always prefetched"},
	{"lua-enable-deprecated-api", "no", "the Lua API is not configurable"},
	{"lua-enable-insecure-api", "no", "the Lua API is not configurable"},
	{"max-new-connections-per-cycle", "10", "connections are accepted as they come"},
	{"max-new-tls-connections-per-cycle", "1", "TLS handshakes do not run on the event loops"},
	{"maxclients-reserved", "0", "no connections are reserved for a subnet"},
	{"maxmemory-scripts", "0", "the script cache has no limit in bytes"},
	{"min-io-threads-avoid-copy-reply", "7", "reply copying is not configurable"},
	{"min-string-size-avoid-copy-reply", "16384", "reply copying is not configurable"},
	{"min-string-size-avoid-copy-reply-threaded", "65536", "reply copying is not configurable"},
	{"mptcp", "no", "clients use plain TCP"},
	{"off-cpu-tracking", "yes", "the slow log has no CPU times"},
	{"prefetch-batch-max-size", "16", "pipelined requests are always prefetched"},
	{"preload-file", "", "the node loads only its own files; put the file into dir, or use sextant cluster restore"},
	{"priority-preemptive-poll-interval-us", "2000", "clients have no priorities"},
	{"priority-subnets", "", "clients have no priorities"},
	{"rdma-bind", "", "there is no RDMA"},
	{"rdma-completion-vector", "-1", "there is no RDMA"},
	{"rdma-port", "0", "there is no RDMA"},
	{"rdma-rx-size", "1048576", "there is no RDMA"},
	{"repl-compression", "no", "replication is not compressed"},
	{"repl-compression-max-latency", "100", "replication is not compressed"},
	{"repl-mptcp", "no", "replicas use plain TCP"},
	{"repl-rdb-channel", "yes", "use dual-channel-replication-enabled"},
	{"repl-throttling-enabled", "no", "strict mode makes writes wait for the replicas instead"},
	{"replica-full-sync-buffer-limit", "0", "see client-output-buffer-limit"},
	{"slot-migration-max-failover-repl-bytes", "0", "the limits of slot migration are not configurable"},
	{"slowlog-entry-max-argc", "32", "the limit is always 32 arguments"},
	{"slowlog-entry-max-string-len", "128", "the limit is always 128 bytes"},
	{"stream-stats", "no", "INFO has no histograms of streams"},
	{"tls-alt-cert-file", "", "the node has one certificate for its ports"},
	{"tls-alt-key-file", "", "the node has one certificate for its ports"},
	{"tls-alt-key-file-pass", "", "the node has one certificate for its ports"},
	{"tls-expected-peer-name", "", "the names in the certificates of peers are not checked; use cluster-bus-secret or a dedicated CA"},
	{"tls-groups", "", "the key exchange groups are not configurable"},
	{"vset-force-single-threaded-execution", "no", "vector set commands always run on an event loop"},
}

// defaultOnly lists the laterDirectives that refuse another value, because ignoring it would change data or weaken security.
var defaultOnly = []string{
	"json-auto-create-deep-paths", "preload-file", "tls-alt-cert-file", "tls-alt-key-file", "tls-alt-key-file-pass", "tls-expected-peer-name", "tls-groups",
}

func ignoredLaterDirectives() (all []*directive) {
	for i, d := range laterDirectives {
		valid := func(s string) error {
			if slices.Contains(defaultOnly, d.name) && !strings.EqualFold(s, d.initial) {
				return fmt.Errorf("only %q is supported: %s", d.initial, d.why)
			}
			return nil
		}
		value := func(v *Values) *string { return &v.later[i] }
		next := text(d.name, "", d.initial, mutable|hidden|ignored, valid, value, strings.ToUpper(d.why[:1])+d.why[1:]+".")
		switch set := next.set; d.name {
		case "tls-alt-key-file-pass":
			next.flags |= secret
		case "io-threads-client-types":
			next.flags |= multi
			next.set = func(v *Values, words []string, in setting) error {
				return set(v, []string{strings.Join(words, " ")}, in)
			}
		}
		all = append(all, next)
	}
	return all
}
