//go:build integration

package compat

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// peerPair is Sextant and one later peer, started with the same directives.
type peerPair [2]*server

// clusterServer starts a cluster node without slots.
func clusterServer(t *testing.T, name string, directives []string, argv ...string) *server {
	return serverOf(t, name, append([]string{"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(proc.FreePort(t)),
		"--cluster-require-full-coverage", "no"}, directives...), argv...)
}

// besidePeer starts a pair whose peer is "redis" or "valkey". In cluster mode both own slots 0 to 16000.
func besidePeer(t *testing.T, peer string, cluster bool, directives ...string) peerPair {
	start := func(name string, argv ...string) *server {
		switch {
		case !cluster && name == "sextant" && throughEndpoint(t):
			return launchEndpoint(t, directives...)
		case !cluster:
			return serverOf(t, name, directives, argv...)
		}
		s := clusterServer(t, name, directives, argv...)
		require.Equal(t, "OK", s.say("CLUSTER", "ADDSLOTSRANGE", "0", "16000"))
		s.Await("serves its slots", func() bool { return s.say("EXISTS", "a") == "0" })
		return s
	}
	for _, program := range proc.Peers(t, "redis-server") {
		if strings.HasPrefix(proc.PeerOf(program), peer) {
			return peerPair{start("sextant", proc.Binary(), "server"), start(peer, program)}
		}
	}
	t.Skipf("no later %s (scripts/test.sh installs it)", peer)
	return peerPair{}
}

// agree sends commands, separated by semicolons, to both servers in RESP2 and in RESP3, and compares the replies byte for byte.
// Each match of the pattern varying is first replaced by its first group.
func (p peerPair) agree(t *testing.T, varying, commands string) {
	t.Helper()
	mask := regexp.MustCompile(varying)
	for _, proto := range []string{"2", "3"} {
		conns := [2]*client{p[0].dial(t), p[1].dial(t)}
		for _, c := range conns {
			c.do(t, [][]string{{"HELLO", proto}})
		}
		for line := range strings.SplitSeq(commands, ";") {
			args, ok := resp.SplitArgs([]byte(line), nil)
			require.True(t, ok, line)
			var call []string
			for _, arg := range args {
				call = append(call, string(arg))
			}
			reply := func(c *client) string { return mask.ReplaceAllString(string(c.do(t, [][]string{call})[0]), "$1") }
			assert.Equal(t, reply(conns[1]), reply(conns[0]), "RESP%s: %s", proto, call)
		}
		for _, c := range conns {
			c.do(t, [][]string{{"QUIT"}})
		}
	}
}

// withPrefix puts prefix before each of the argument lists, which are separated by semicolons.
func withPrefix(prefix, args string) string {
	return prefix + " " + strings.ReplaceAll(args, ";", ";"+prefix+" ")
}

func TestSlotStatsAgainstPeers(t *testing.T) {
	t.Parallel()
	const varying = `(cpu-usec|memory-bytes)\r\n:\d+`
	queries := withPrefix("CLUSTER SLOT-STATS", `SLOTSRANGE 3299 3301; SLOTSRANGE 15999 16383; SLOTSRANGE 16001 16383;
		orderby KEY-COUNT limit 3 asc; ORDERBY network-bytes-in DESC LIMIT 4; ORDERBY network-bytes-out LIMIT 2; ; x; x y; SLOTSRANGE 1;
		SLOTSRANGE 2 1; SLOTSRANGE 1 x; SLOTSRANGE -1 16384; SLOTSRANGE 1 2 3; ORDERBY x; ORDERBY commands; ORDERBY key-count x;
		ORDERBY key-count LIMIT; ORDERBY key-count LIMIT 0; ORDERBY key-count LIMIT 16385; ORDERBY key-count ASC DESC;
		ORDERBY key-count LIMIT 1 LIMIT 1; ORDERBY memory-bytes LIMIT 1`)
	for peer, ours := range map[string]string{"redis": "yes", "valkey": "cpu net"} {
		t.Run(peer, func(t *testing.T) {
			t.Parallel()
			p := besidePeer(t, peer, true, "--cluster-slot-stats-enabled", "yes")
			require.Equal(t, "OK", p[0].say("CONFIG", "SET", "cluster-slot-stats-enabled", ours))
			p.agree(t, varying, `COMMAND INFO cluster|slot-stats; CONFIG RESETSTAT; SET a 1; MSET {b}1 x {b}2 0123456789 {b}3 z; MGET {b}2 {b}9;
				LPOP a; SPUBLISH d hello;`+queries)
			p.agree(t, varying, "CONFIG SET cluster-slot-stats-enabled no;"+queries)
			p.agree(t, "^$", "CLUSTER SLOT-STATS ORDERBY key-count")
			besidePeer(t, peer, false).agree(t, varying, "CLUSTER SLOT-STATS SLOTSRANGE 0 1")
		})
	}
}

func TestSlotStatsDetailed(t *testing.T) {
	t.Parallel()
	s := besidePeer(t, "valkey", true)[0]
	stat := func(name string) string {
		v, _ := s.ask(t, "CLUSTER", "SLOT-STATS", "SLOTSRANGE", "3300", "3300", "DETAILED").Elems[0].Elems[1].Get(name)
		return v.Text()
	}
	s.say("RPUSH", "b", strings.Repeat("x", 100000))
	require.Equal(t, s.say("MEMORY", "USAGE", "b"), stat("memory-bytes"), "memory needs no directive")

	s.say("CONFIG", "SET", "cluster-slot-stats-enabled", "cpu")
	s.dial(t).do(t, [][]string{{"MULTI"}, {"LLEN", "b"}, {"DEL", "b"}, {"EXEC"}, {"BLPOP", "b", "0.01"},
		{"EVAL", "redis.call('GET', KEYS[1]) redis.call('GET', KEYS[1])", "1", "b"}})
	require.Equal(t, "4", stat("commands"))

	require.Equal(t, "OK", s.say("CLUSTER", "DELSLOTS", "3300"))
	s.Await("loses the slot", func() bool { return s.say("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "3300", "3300") == "" })
	require.Equal(t, "OK", s.say("CLUSTER", "ADDSLOTS", "3300"))
	s.Await("regains the slot", func() bool { return s.say("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "3300", "3300") != "" })
	require.Equal(t, "0", stat("commands"), "counters restart with a change of owner")
}

func TestHotKeysAgainstRedis(t *testing.T) {
	t.Parallel()
	const varying = `(-us|-ms)\r\n:\d+`
	for _, cluster := range []bool{false, true} {
		p := besidePeer(t, "redis", cluster)
		p.agree(t, varying, `COMMAND INFO hotkeys|start hotkeys|stop hotkeys|get hotkeys|reset hotkeys|help;
			HOTKEYS; HOTKEYS x; HOTKEYS GET x; HOTKEYS GET; HOTKEYS STOP; HOTKEYS RESET; HOTKEYS START; HOTKEYS START a b c;
			HOTKEYS START METRICS 1 NET COUNT 3; HOTKEYS START METRICS 1 CPU; HOTKEYS RESET; PING; SET a 1; MGET b {b}2; GET b;
			EVAL "return redis.call('GET', KEYS[1])" 1 c; HOTKEYS GET; HOTKEYS STOP; GET a; HOTKEYS GET; HOTKEYS RESET;
			HOTKEYS START METRICS 1 NET SLOTS 3 15495 2 1; GET a; GET b; HOTKEYS STOP; HOTKEYS GET;
			HOTKEYS START METRICS 2 NET CPU SAMPLE 2 SLOTS 1 1; HOTKEYS STOP; HOTKEYS GET;
			HOTKEYS START METRICS 2 CPU x SAMPLE 9; HOTKEYS STOP; HOTKEYS GET; HOTKEYS RESET;`+
			withPrefix("HOTKEYS START METRICS", "; 1; 0 cpu; x cpu; 3 cpu net; 2 cpu; 2 cpu cpu; 2 net net; 1 x")+";"+
			withPrefix("HOTKEYS START METRICS 1 CPU", `x; x y; COUNT; COUNT 0; COUNT 65; DURATION 0; DURATION 1000001; SAMPLE 0; SAMPLE x;
				SLOTS; SLOTS 0; SLOTS 2 1; SLOTS 1 16384; SLOTS 1 16001; SLOTS 2 1 1; SLOTS 1 1 SLOTS 1 2`))
	}
}

func TestHotKeysByCPUAndDuration(t *testing.T) {
	t.Parallel()
	s := sextantServer(t)
	s.dial(t).do(t, [][]string{{"HOTKEYS", "START", "METRICS", "1", "CPU"}, {"EVAL", "for i = 1, 1e5 do end", "1", "hot"}, {"HOTKEYS", "STOP"}})
	require.Regexp(t, `by-cpu-time-us\nhot\n[1-9]\d*$`, s.say("HOTKEYS", "GET"))
	require.Equal(t, "OK", s.say("HOTKEYS", "START", "METRICS", "1", "CPU", "DURATION", "1"))
	s.Await("tracking ends", func() bool { return strings.HasPrefix(s.say("HOTKEYS", "GET"), "tracking-active\n0\n") })
}

func TestCommandLogAgainstValkey(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 3000)
	p := besidePeer(t, "valkey", false, "--commandlog-request-larger-than", "2000", "--slowlog-log-slower-than", "-1")
	p.agree(t, `:\d{10}\r|\$\d+\r\n127.0.0.1:\d+`, `COMMAND INFO commandlog|get commandlog|len commandlog|reset commandlog|help;
		CONFIG SET commandlog-reply-larger-than 3009 commandlog-large-reply-max-len 2; CONFIG SET commandlog-reply-larger-than -2;
		CLIENT SETNAME app; SET a `+long+`; SET b 1; GET a; MGET a a; GETRANGE a 1 -1; GET a;`+
		withPrefix("COMMANDLOG", `GET -1 large-request; GET 5 LARGE-REPLY; GET 1 large-reply; GET 0 large-reply; GET 1 slow; LEN large-reply;
			RESET large-reply; LEN large-reply; LEN large-request; ; x; GET 1; GET 1 x; GET -2 slow; GET x x; LEN; LEN x; RESET x`))
	if throughEndpoint(t) { // PING runs on the entry node, whose log is not covered
		return
	}
	p.agree(t, "", `CONFIG SET commandlog-execution-slower-than 0; COMMANDLOG RESET slow; PING; COMMANDLOG LEN slow; SLOWLOG LEN`)
}
