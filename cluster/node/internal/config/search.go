package config

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store/feature"
)

var searchModules = regexp.MustCompile(`(?i)^(lib)?(redi|valkey[-_]?)?search([-.]|$)`)

// ignoredSearchOptions lists the other directives of RediSearch 8.0 to 8.12, without the prefix "search-".
var ignoredSearchOptions = [...]string{
	"_bg-index-mem-pct-thr", "_bg-index-oom-pause-time", "_disk-async-read-pool-size", "_disk-async-read-queue-factor", "_disk-statistics",
	"_fallback-to-main-thread-when-block-client-unavailable", "_free-resource-on-thread", "_info-on-zero-indexes",
	"_max-foreground-timeout-limit", "_max-trim-delay-ms", "_min-trim-delay-ms", "_numeric-compress", "_numeric-ranges-parents",
	"_print-profile-clock", "_prioritize-intersect-union-children", "_query-oom-headroom-pct", "_query-oom-process-mem-pct",
	"_simulate-in-flex", "_trimming-state-check-delay-ms", "bg-index-sleep-duration-us", "bg-index-sleep-gap", "bm25std-tanh-factor",
	"conn-per-shard", "connect-timeout", "cursor-max-idle", "cursor-reply-threshold", "default-scorer", "disk-buffer-cache-percentage",
	"disk-buffer-percentage", "disk-drop-read-cache", "disk-float64-enabled", "disk-max-open-files", "disk-memory-limit-percentage",
	"disk-sq4-enabled", "disk-sq8-enabled", "disk-sst-reader-pool-size", "disk-turboquant-enabled", "disk-use-direct-reads",
	"disk-write-buffer-min-percentage", "disk-write-buffer-per-index-mb", "enable-unstable-features", "ext-load", "fork-gc-clean-ratio-ppm",
	"fork-gc-clean-threshold", "fork-gc-retry-interval", "fork-gc-run-interval", "fork-gc-sleep-before-exit", "friso-ini",
	"gc-clean-ratio-ppm", "gc-policy", "gc-scan-size", "gc-threads", "index-cursor-limit", "indexer-yield-every-ops", "internal-resp-schema",
	"io-threads", "max-aggregate-groups", "max-aggregate-results", "max-doctablesize", "max-prefix-expansions", "max-search-results",
	"min-maintenance-workers", "min-operation-workers", "min-phonetic-term-len", "min-prefix", "min-stem-len", "monitor-expiration",
	"multi-text-slop", "no-gc", "no-mem-pools", "on-oom", "on-timeout", "optimize-partial-update", "partial-indexed-docs",
	"raw-docid-encoding", "thread-gc-clean-threshold", "thread-gc-run-interval", "threads", "tiered-hnsw-buffer-limit",
	"topology-validation-timeout", "union-iterator-heap", "vss-max-resize", "workers", "workers-priority-bias-threshold",
}

func searchDirectives() []*directive {
	all := []*directive{
		sharedFrom(feature.Release012, integer("search-default-dialect", "", number, 1, 4, 1, mutable,
			func(v *Values) *int64 { return &v.SearchDialect },
			"Dialect of a search query without DIALECT.")),
		sharedFrom(feature.Release012, integer("search-timeout", "", number, 0, math.MaxInt64, 0, mutable,
			func(v *Values) *int64 { return &v.SearchTimeout },
			"Time limit of a search query without TIMEOUT, in milliseconds. A query fails at the limit, even if it only waits for a failover. "+
				"With 0 the limit is 30 s, or cluster-endpoint-retry-timeout if that is longer.")),
	}
	for i, name := range ignoredSearchOptions {
		value := func(v *Values) *string { return &v.ignoredSearch[i] }
		all = append(all, sharedFrom(feature.Release012, text("search-"+name, "", "", mutable|hidden|ignored, nil, value,
			"Of RediSearch's settings, only search-default-dialect and search-timeout apply.")))
	}
	return all
}

// SearchDirective implements admin.Config.
func (c *Config) SearchDirective(option string) string {
	squeeze := strings.NewReplacer("-", "", "_", "").Replace
	wanted := "search" + squeeze(strings.ToLower(option))
	i := slices.IndexFunc(c.table, func(d *directive) bool { return strings.HasPrefix(d.name, "search-") && squeeze(d.name) == wanted })
	if i < 0 {
		return ""
	}
	return c.table[i].name
}

// loadSearchModule applies the arguments of the search module that have an effect, and reports whether there are others.
func (c *Config) loadSearchModule(v *Values, args []string, in setting) (hasOthers bool, err error) {
	for i := 0; i < len(args) && err == nil; i++ {
		if option := strings.ToUpper(args[i]); slices.Contains(admin.SearchOptions, option) && i+1 < len(args) {
			i++
			err = c.byName[c.SearchDirective(option)].set(v, args[i:i+1], in)
		} else {
			hasOthers = true
		}
	}
	return hasOthers, err
}
