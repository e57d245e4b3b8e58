package node

import (
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
)

func TestJSONLogOfAProcess(t *testing.T) {
	t.Parallel()
	p := launch(t, t.TempDir(), "--log-format", "json", "--always-show-logo", "yes", "--jemalloc-bg-thread", "no", "--rdma-rx-size", "1mb")
	c := p.dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "activedefrag", "yes", "notify-keyspace-events", "KEAoc", "repl-diskless-load", "flushdb"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "jemalloc-bg-thread", "yes"))
	require.Equal(t, "OK", c.do("SET", "k", "v"))
	c.send("SHUTDOWN", "SAVE")
	require.Zero(t, p.ExitCode())

	var ignored []string
	var saved int
	var last string
	for line := range strings.Lines(p.Out.String()) {
		var entry struct {
			Message, Event, Directive string
			Keys                      int
		}
		require.NoError(t, json.Unmarshal([]byte(line), &entry), line)
		last = entry.Message
		switch entry.Event {
		case "directive-ignored":
			ignored = append(ignored, entry.Directive)
		case "saved":
			saved = entry.Keys
		}
	}
	require.Equal(t, []string{"jemalloc-bg-thread", "activedefrag"}, ignored)
	require.Equal(t, 1, saved)
	require.Contains(t, last, "ready to exit")
}

func TestClientAddressesAreAnnounced(t *testing.T) {
	t.Parallel()
	all := form(t, 1)
	primary, replica := all[0].dial(), all[1].dial()
	require.Contains(t, primary.do("CONFIG", "SET", "cluster-announce-client-ipv4", "::1"), "Invalid IPv4 address")
	require.Equal(t, "OK", primary.do("CONFIG", "SET", "cluster-announce-client-ipv4", "127.0.0.9",
		"cluster-announce-client-ipv6", "::1", "cluster-announce-client-port", "9"))
	eventually(t, func() bool { return replica.do("GET", "k") == "-MOVED 7629 127.0.0.9:9" }, "redirection")
	for _, listing := range []string{"NODES", "SLOTS", "SHARDS"} {
		eventually(t, func() bool { return strings.Contains(replica.do("CLUSTER", listing), "127.0.0.9") }, "the address in CLUSTER %s", listing)
	}
	require.Equal(t, strconv.Itoa(all[0].port), replica.info("master_port"), "replication keeps the node address")

	t.Run("IPv6", func(t *testing.T) {
		if reply := replica.do("CONFIG", "SET", "bind", "127.0.0.1 ::1"); reply != "OK" {
			t.Skip("no IPv6 loopback: " + reply)
		}
		c := dialTo(t, "tcp", net.JoinHostPort("::1", strconv.Itoa(all[1].port)))
		eventually(t, func() bool { return c.do("GET", "k") == "-MOVED 7629 ::1:9" }, "redirection")
		require.Contains(t, c.do("CLUSTER", "NODES"), " ::1:9@")
	})

	require.Equal(t, "OK", primary.do("CONFIG", "SET", "cluster-announce-client-ipv4", "", "cluster-announce-client-port", "0"))
	eventually(t, func() bool { return replica.do("GET", "k") == fmt.Sprint("-MOVED 7629 127.0.0.1:", all[0].port) }, "reset")
}

func TestReplicaEvictsOnRequest(t *testing.T) {
	t.Parallel()
	p := serve(t, "repl-diskless-sync-delay", "0")
	r := serve(t, "replicaof", fmt.Sprint("127.0.0.1 ", p.port), "maxmemory-policy", "allkeys-lru", "maxmemory", "1", "repl-diskless-load", "disabled")
	primary, replica := p.dial(), r.dial()
	for i := range 100 {
		require.Equal(t, "OK", primary.do("SET", strconv.Itoa(i), "v"))
	}
	eventually(t, func() bool { return replica.do("DBSIZE") == "100" && replica.info("master_link_status") == "up" }, "a full copy")
	require.Equal(t, 1, strings.Count(r.out.String(), "Done loading RDB"))

	require.Equal(t, "OK", replica.do("CONFIG", "SET", "replica-ignore-maxmemory", "no"))
	require.Equal(t, "OK", primary.do("SET", "later", "v"))
	eventually(t, func() bool { return replica.info("evicted_keys") == "101" }, "eviction")
	eventually(t, func() bool { return replica.info("master_repl_offset") == primary.info("master_repl_offset") }, "equal offsets")
	require.Equal(t, "101", primary.do("DBSIZE"))
	require.Equal(t, "1", primary.info("sync_full"))
}

func TestInfoMeasuresBackgroundWork(t *testing.T) {
	t.Parallel()
	c := serve(t, "enable-debug-command", "yes").dial()
	require.Equal(t, "OK", c.do("SET", "k", "v"))
	require.Equal(t, "OK", c.do("DEBUG", "SET-ACTIVE-EXPIRE", "0"))
	require.Equal(t, "OK", c.do("RESTORE", "copy", "1", c.do("DUMP", "k")))
	require.Equal(t, "1", c.info("dump_payload_sanitizations"))
	eventually(t, func() bool { return c.info("expired_stale_perc") == "100.00" }, "a stale key")

	keys := "100000"
	if arena.Checked { // it moves blocks for as long as there are any
		keys = "100"
	}
	c.do("EVAL", `for i = 1, ARGV[2]+0 do redis.call('SET', i, ARGV[1]) end
		for i = 1, ARGV[2]+0 do if i % 8 > 0 then redis.call('DEL', i) end end`, "0", strings.Repeat("v", 100), keys)
	eventually(t, func() bool { return c.info("active_defrag_key_hits") != "0" }, "defragmentation")
	require.Equal(t, "OK", c.do("FLUSHALL"))
	eventually(t, func() bool { return c.info("active_defrag_running") == "0" }, "its end")
}
