//go:build integration

package parity

import (
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// server is a standalone server or a cluster, loaded with the data of its mix.
type server struct {
	mix      *mix
	addr     string
	nodes    []*proc.Node
	sessions []*session // one for each actor of the mix
	redis    bool
}

func directives(m *mix, policy string) []string {
	list := proc.Words("--maxmemory", m.maxmemory, "--maxmemory-policy", policy, "--notify-keyspace-events", "Ee")
	if m.fileless {
		list = append(list, "--save", "")
	}
	return list
}

func startRedis(t *testing.T, program string, m *mix) *server {
	policy := strings.Replace(m.policy, "adaptive", "lru", 1)
	n := proc.NewNodeOf(t, program, directives(m, policy)...).Start()
	return load(t, &server{mix: m, addr: n.Addr(), nodes: []*proc.Node{n}, redis: true})
}

func startSextant(t *testing.T, program string, m *mix) *server {
	common, env := directives(m, m.policy), proc.DefaultLoops()
	if m.loops > 0 {
		common, env = proc.Words(common, "--event-loops", m.loops), nil
	}
	if m.moving {
		env = []string{proc.MoveConnections}
	}
	if m.compresses {
		common = append(common, "--value-compression", "yes")
	}
	if m.shards == 0 {
		n := proc.NewNodeOf(t, program, common...)
		n.Env = env
		return load(t, &server{mix: m, addr: n.Start().Addr(), nodes: []*proc.Node{n}})
	}
	c := proc.NewCluster(t, proc.Words(common, "--cluster-node-timeout", proc.Patience.Milliseconds())...)
	c.Program, c.Env = program, env
	ports := proc.FreePorts(t, m.shards)
	for _, port := range ports {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
	}
	if m.shards == 1 {
		c.Nodes[0].MustRetry("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	} else {
		c.Create(0)
	}
	c.AwaitReady()
	return load(t, &server{mix: m, addr: net.JoinHostPort(c.Nodes[0].Host, strconv.Itoa(ports[0])), nodes: c.Nodes})
}

// load stores the applications' data and connects their clients. A node that evicts is filled before that, so that the data is not
// evicted at once. Any other is filled afterwards, because Redis would refuse the data and the subscriptions.
func load(t *testing.T, s *server) *server {
	evicts := s.mix.policy != "noeviction"
	if s.mix.full && evicts {
		s.fill(t)
	}
	for commands := range slices.Chunk(s.mix.data, 500) {
		for i, reply := range proc.Send(s.addr, client.Options{}, commands...) {
			if s.redis && strings.HasPrefix(proc.Text(reply), "-OOM") { // a full Redis rarely refuses a write although it can evict
				reply = proc.Send(s.addr, client.Options{}, commands[i])[0]
			}
			require.NoError(t, reply.Err(), "loading %s", s.nodes[0].Program)
		}
	}
	stalls := measureStalls(t)
	for _, a := range s.mix.actors {
		session := connect(t, s.addr, a, stalls)
		if a.prepare != nil {
			a.prepare(session)
		}
		delete(session.faults, fault{kind: waited})
		require.Empty(t, session.faults, "preparing %s on %s", a, s.nodes[0].Program)
		session.outcome = outcome{faults: session.faults}
		s.sessions = append(s.sessions, session)
	}
	if s.mix.full && !evicts {
		s.fill(t)
	}
	return s
}

// noise returns bytes that value-compression cannot shorten.
func noise(size int) string {
	text := make([]byte, size)
	_, _ = rand.Read(text) // it never fails
	return string(text)
}

// fill writes to each node until it evicts or refuses a key. In a cluster, a node takes only the hash tags that it owns.
func (s *server) fill(t *testing.T) {
	for _, n := range s.nodes {
		var tags []string
		for i := 0; len(tags) < 64; i++ {
			if tag := fmt.Sprintf("{%d}", i); s.mix.shards < 2 || n.Reply("EXISTS", tag).Err() == nil {
				tags = append(tags, tag)
			}
		}
		if s.mix.skewed {
			tags = []string{skewTag}
		}
		for round, full := 0, false; !full; round++ {
			var writes [][]string
			for i := range 256 {
				writes = append(writes, []string{"SET", fmt.Sprint("old:", tags[i%len(tags)], round, ":", i), noise(8000), "EX", "3600"})
			}
			for _, reply := range n.Send(writes...) {
				if err := reply.Err(); err != nil {
					require.ErrorContains(t, err, "OOM")
					full = true
				}
			}
			full = full || proc.Field(n.Must("INFO", "stats"), "evicted_keys") != "0"
		}
	}
}

// run runs all actors to their end.
func (s *server) run() {
	var running sync.WaitGroup
	start := time.Now()
	for i, a := range s.mix.actors {
		s.sessions[i].link.start = start
		running.Go(func() { a.run(s.sessions[i]) })
	}
	running.Wait()
}
