//go:build integration

package config

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// redisConfig is CONFIG GET * of a redis-server 7.0 that was given nothing but a socket.
func redisConfig(t *testing.T) map[string]string {
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	server := proc.Prepare(t, proc.Redis(t), "--port", "0", "--unixsocket", socket, "--dir", dir)
	server.Serve(time.Minute, func() bool { return strings.Contains(server.Out.String(), "accept connections at") })
	text, err := exec.Command("redis-cli", "-s", socket, "config", "get", "*").Output()
	require.NoError(t, err)
	words := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	require.Greater(t, len(words), 300)
	config := map[string]string{}
	for i := 0; i < len(words); i += 2 {
		config[words[i]] = words[i+1]
	}
	return config
}

// only7_2 are directives that came after 7.0.
var only7_2 = []string{
	"stream-idmp-duration", "stream-idmp-maxsize",
	"log-format", "log-timestamp-format", "cluster-blacklist-ttl", "cluster-manual-failover-timeout",
	"cluster-announce-client-ipv4", "cluster-announce-client-ipv6", "cluster-announce-client-port", "cluster-announce-client-tls-port",
	"cluster-announce-human-nodename", "locale-collate", "set-max-listpack-entries", "set-max-listpack-value",
	"hide-user-data-from-log", // later still, but in the configurations of test suites we want to run
}

// notInTheirs are directives of our own, and aliases that later versions have.
func notInTheirs(name string) bool {
	switch name {
	case "server-cpulist", "bio-cpulist", "aof-rewrite-cpulist", "bgsave-cpulist":
		return true // names of 7.4 and later; 7.0 has them with an underscore
	case "bf-error-rate", "bf-initial-size", "bf-expansion-factor",
		"cf-initial-size", "cf-bucket-size", "cf-max-iterations", "cf-expansion-factor", "cf-max-expansions":
		return true // of RedisBloom
	case "ts-retention-policy", "ts-duplicate-policy", "ts-chunk-size-bytes", "ts-encoding", "ts-compaction-policy",
		"ts-ignore-max-time-diff", "ts-ignore-max-val-diff":
		return true // of RedisTimeSeries
	case "search-default-dialect", "search-timeout":
		return true // of RediSearch
	case "cluster-name", "requirepass-file", "requirepass-overlap", "aclfile-auto-reload":
		return true
	case "maxmemory-cache-databases", "maxmemory-cache-policy":
		return true
	case "cluster-seeds", "cluster-shards", "cluster-replicas", "cluster-disposable-data":
		return true
	case "commandlog-request-larger-than", "commandlog-large-request-max-len", "commandlog-reply-larger-than", "commandlog-large-reply-max-len",
		"cluster-slot-stats-enabled", "import-mode", "cluster-databases":
		return true // from Valkey
	case "commandlog-execution-slower-than", "commandlog-slow-execution-max-len":
		return true // Valkey's names of the directives for the slow log
	case "primaryauth", "primaryuser", "unixsocketgroup", "availability-zone", "tls-auth-clients-user", "tls-auto-reload-interval":
		return true // from Valkey
	}
	return strings.HasPrefix(name, "cluster-strict-") || slices.Contains([]string{
		"aof-checksums", "cluster-consistency", "cluster-voters", "cluster-witness", "cluster-max-clock-drift-ppm",
		"cluster-bus-auth", "cluster-bus-secret", "script-memory-limit", "snapshot-memory-limit", "value-compression", "io-uring", "event-loops", "huge-pages",
		"rdb-dialect", "rdb-skip-module-keys", "rdb-version-check", "repl-tail", "repl-tail-size",
	}, name)
}

// otherValues are directives whose value differs from a redis-server's, and why.
var otherValues = map[string]string{
	"port":                "the test gave it one",
	"unixsocket":          "the test gave it one",
	"dir":                 "the test gave it one",
	"appendonly":          "it keeps acknowledged writes by default",
	"aof-disable-auto-gc": "hidden since 7.2",
}

func TestDirectivesAndDefaultsAreRedis(t *testing.T) {
	theirs := redisConfig(t)
	ours := map[string]string{}
	for _, p := range load(t).Get([][]byte{[]byte("*")}) {
		ours[p.Name] = p.Value
	}
	for name, value := range theirs {
		if otherValues[name] == "" {
			mine, known := ours[name]
			require.True(t, known, "directive %s is missing", name)
			require.Equal(t, value, mine, name)
		}
	}
	for name := range ours {
		_, known := theirs[name]
		require.True(t, known || slices.Contains(only7_2, name) || notInTheirs(name), "directive %s is unknown to Redis", name)
	}
}
