package api

import (
	"context"
	"net"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/resp"
)

// nodeStats holds gauges and cumulative counters. The page derives rates from successive samples.
type nodeStats struct {
	RunID      string           `json:"run_id"`
	Micros     int64            `json:"micros"` // the node's clock
	Version    string           `json:"version"`
	Commands   int64            `json:"commands"`
	Memory     int64            `json:"memory"`
	MaxMemory  int64            `json:"max_memory"`
	Saved      int64            `json:"compression_saved,omitempty"`
	Caches     string           `json:"cache_databases,omitempty"`
	Cached     int64            `json:"cache_memory,omitempty"`
	Protected  int64            `json:"protected_memory,omitempty"`
	Keys       map[string]int64 `json:"keys"` // by database
	Offset     int64            `json:"offset"`
	Primary    string           `json:"primary,omitempty"`
	Replicas   map[string]int64 `json:"replicas"` // unacknowledged bytes by address
	Problems   []string         `json:"problems,omitempty"`
	Latency    map[int64]int64  `json:"latency"` // calls by their bucket's upper bound in microseconds
	Migrations []migration      `json:"migrations,omitempty"`
}

func (s *server) stats(ctx context.Context, user credentials, _ none) ([]nodeResult[nodeStats], error) {
	results := gather(polling(ctx), s, user, s.members(), func(c *conn, m member) (nodeStats, error) {
		replies, err := c.pipeline([]string{"INFO"}, []string{"LATENCY", "HISTOGRAM"})
		if err == nil {
			err = replies[0].Err()
		}
		if err != nil {
			return nodeStats{}, err
		}
		stats := parseInfo(replies[0].Text())
		stats.Latency = mergeHistograms(replies[1])
		if m.node != nil && !m.Replica {
			stats.Migrations, err = migrations(c, m.ID)
		}
		return stats, err
	})
	return results, nil
}

func parseInfo(text string) nodeStats {
	f := resp.ParseInfo(text)
	stats := nodeStats{
		RunID: f["run_id"], Micros: number(f["server_time_usec"]), Version: f["sextant_version"],
		Commands: number(f["total_commands_processed"]), Memory: number(f["used_memory"]), MaxMemory: number(f["maxmemory"]),
		Saved:  number(f["compression_saved_bytes"]),
		Caches: f["maxmemory_cache_databases"], Cached: number(f["mem_cache_databases"]), Protected: number(f["mem_protected"]),
		Offset: number(f["master_repl_offset"]), Keys: map[string]int64{}, Replicas: map[string]int64{},
	}
	if f["master_host"] != "" {
		stats.Primary = net.JoinHostPort(f["master_host"], f["master_port"])
	}
	for name, value := range f {
		switch strings.TrimRight(name, "0123456789") {
		case "db":
			stats.Keys[name[2:]] = number(parseFields(value, ",", "=")["keys"])
		case "slave":
			r := parseFields(value, ",", "=")
			stats.Replicas[net.JoinHostPort(r["ip"], r["port"])] = max(stats.Offset-number(r["offset"]), 0)
		}
	}
	for _, finding := range health.AssessStandalone("", "the node", health.ParseReport(f)).Findings {
		stats.Problems = append(stats.Problems, finding.Summary)
	}
	return stats
}

// mergeHistograms sums a LATENCY HISTOGRAM reply. It omits monitoring and replication commands, which
// would dominate on a quiet node.
func mergeHistograms(reply resp.Value) map[int64]int64 {
	calls := map[int64]int64{}
	for i := 0; i+1 < len(reply.Elems); i += 2 {
		switch name, _, _ := strings.Cut(reply.Elems[i].Text(), "|"); name {
		case "auth", "hello", "info", "latency", "cluster", "client", "slowlog", "hotkeys", "pubsub", "replconf", "psync", "ping":
			continue
		}
		buckets, below := field(reply.Elems[i+1], "histogram_usec").Elems, int64(0)
		for j := 0; j+1 < len(buckets); j += 2 {
			calls[buckets[j].Int] += buckets[j+1].Int - below
			below = buckets[j+1].Int
		}
	}
	return calls
}
