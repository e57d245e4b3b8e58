package node

import (
	"io"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/store/arena"
)

// allocatedBy returns the fewest bytes that the process allocated in several runs of f.
func allocatedBy(f func()) int {
	least := math.MaxInt
	for range 10 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, int(after.TotalAlloc-before.TotalAlloc))
	}
	return least
}

// Every visit of all clients first copies their list, so allocation reveals it without a timer.
func TestHandshakesAndPollsAllocateNothingPerClient(t *testing.T) {
	const clients = 800
	s := serve(t, "cluster-enabled", "yes", "latency-tracking", "no") // histograms grow with the durations seen
	c := s.dial()
	polls := map[string]func(){}
	if metrics := s.metricsText(s.mode.Parts()); !arena.Checked { // under the race detector, the exporter's pools drop buffers at random
		polls["/metrics"] = func() { metrics() }
	}
	for line := range strings.SplitSeq("INFO clients;INFO memory;INFO stats;INFO replication;HELLO 2;CLIENT SETINFO LIB-NAME x;CLIENT INFO;"+
		"CLIENT ID;CLIENT LIST ID 1 2;CLUSTER INFO;CLUSTER SLOTS;CLUSTER SHARDS;CLUSTER NODES;MEMORY STATS;MEMORY DOCTOR;ROLE;COMMAND COUNT", ";") {
		polls[line] = func() { require.NotRegexp(t, "^-", c.do(strings.Fields(line)...)[:1], line) }
	}
	for _, poll := range polls {
		poll() // the statistics then have a row for every command
	}
	s.dial().do("PING")
	alone := map[string]int{}
	for name, poll := range polls {
		alone[name] = allocatedBy(poll)
	}
	for range clients {
		s.dial().do("PING")
	}
	for name, poll := range polls {
		require.Less(t, allocatedBy(poll), alone[name]+alone[name]/20+4*clients, name)
	}
}

func TestInfoFollowsClientBuffersAndWatches(t *testing.T) {
	s := serve(t)
	c, other := s.dial(), s.dial()
	other.do("WATCH", "k")
	require.Equal(t, "1", c.info("watching_clients"))
	partial := "*2\r\n$4\r\nECHO\r\n$9000\r\n" + strings.Repeat("v", 8000)
	_, err := other.Write([]byte(partial))
	require.NoError(t, err)
	eventually(t, func() bool { return len(c.info("client_recent_max_input_buffer")) == len("8000") }, "the buffer is reported")
	require.NoError(t, other.Close())
	eventually(t, func() bool {
		return c.info("client_recent_max_input_buffer") == "0" && c.info("watching_clients") == "0"
	}, "the client is forgotten")
}

func TestALongRoundOfShortCommandsIsNotAStall(t *testing.T) {
	s := serve(t, "cluster-enabled", "yes", "cluster-node-timeout", "2000", "event-loops", "1", "enable-debug-command", "yes")
	// A turn ends by time, so a long round needs many clients.
	var clients []io.Writer
	for range 100 {
		c := s.dial()
		c.do("PING")
		clients = append(clients, c)
	}
	for _, c := range clients {
		_, err := c.Write([]byte(strings.Repeat(request("DEBUG", "SLEEP", "0.005"), 20)))
		require.NoError(t, err)
	}
	// The detector's wait for a stripe ends a round early, so a round may have time for only one check.
	eventually(t, func() bool {
		rounds := s.srv.Stats.Rounds.Load()
		time.Sleep(20 * time.Millisecond) // the start of a round is progress too
		now := agent.BootTime()
		eventually(t, func() bool {
			return time.Duration(agent.BootTime()-now) > s.stall.Duration()+time.Millisecond && s.srv.Progressed() > int64(now)
		}, "progress is noticed")
		return rounds == s.srv.Stats.Rounds.Load()
	}, "within one round")
}
