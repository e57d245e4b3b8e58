//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// sentinelGroup is a standalone primary with two replicas and three Sentinels. Without fencing it promises less than a cluster:
// a write that WAIT has confirmed on both replicas survives a failure of the primary, even beside a fault of one replica.
type sentinelGroup struct {
	t                *testing.T
	nodes, sentinels []*proc.Node

	mu        sync.Mutex
	confirmed []string // guarded by mu
}

// playSentinelRounds is the seed of a setup without cluster mode.
func playSentinelRounds(t *testing.T, s setup, r *rand.Rand) {
	t.Logf("%+v", s)
	g := newSentinelGroup(t, s)
	var writer sync.WaitGroup
	writer.Go(g.write)
	t.Cleanup(writer.Wait)
	primary := g.awaitHealth()
	for range *rounds {
		replicas := slices.DeleteFunc(slices.Clone(g.nodes), func(n *proc.Node) bool { return n == primary })
		repair := g.impairReplica(r, primary, oneOf(r, replicas...))
		if primary.Info("role") != "master" || g.primary() != primary {
			// A stall of the machine has caused a failover, so the impaired node may have been the primary.
			g.mu.Lock()
			g.confirmed = nil
			g.mu.Unlock()
			repair()
			primary = g.awaitHealth()
			continue
		}
		time.Sleep(oneOf(r, 0, 50*time.Millisecond, 500*time.Millisecond))
		g.replacePrimary(r, primary)
		repair()
		primary = g.awaitHealth()
		g.mu.Lock()
		keys := slices.Clone(g.confirmed)
		g.mu.Unlock()
		for i, value := range primary.MustReply("MGET", keys).Texts() {
			require.Equal(t, "1", value, "the confirmed write of %s", keys[i])
		}
	}
}

func newSentinelGroup(t *testing.T, s setup) *sentinelGroup {
	g := &sentinelGroup{t: t}
	for i := range 3 {
		n := proc.NewNode(t, s.dataDirectives()...)
		n.Env = s.env()
		n.Args = []string{n.Path("node.conf")} // Sentinel stores each node's role there
		n.WriteFile("node.conf", "")
		n.Start()
		if i > 0 {
			n.Must("REPLICAOF", g.nodes[0].Host, g.nodes[0].Port)
			n.Must("CONFIG", "REWRITE")
		}
		g.nodes = append(g.nodes, n)
	}
	for range 3 {
		n := proc.NewNode(t)
		n.Args = []string{"sentinel", n.Path("sentinel.conf")}
		n.WriteFile("sentinel.conf", fmt.Sprintf("sentinel monitor main %s %d 2\nsentinel down-after-milliseconds main 1500\n"+
			"sentinel failover-timeout main 5000\n", g.nodes[0].Host, g.nodes[0].Port))
		n.Start().Must("SENTINEL", "DEBUG", "info-period", 300, "publish-period", 500, "ask-period", 300, "slave-reconf-timeout", 3000)
		g.sentinels = append(g.sentinels, n)
	}
	return g
}

// primary returns the node that all Sentinels name, or nil.
func (g *sentinelGroup) primary() *proc.Node {
	var names []string
	for _, s := range g.sentinels {
		names = append(names, s.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"))
	}
	for _, n := range g.nodes {
		if slices.Equal(slices.Compact(slices.Clone(names)), []string{fmt.Sprintf("[%s %d]", n.Host, n.Port)}) {
			return n
		}
	}
	return nil
}

// write increments new keys on the primary until the test ends.
func (g *sentinelGroup) write() {
	for i := 0; g.t.Context().Err() == nil; i++ {
		time.Sleep(20 * time.Millisecond)
		if n, key := g.primary(), strconv.Itoa(i); n != nil {
			replies := proc.Send(n.Addr(), client.Options{Timeout: time.Second, IOTimeout: time.Second}, []string{"INCR", key}, []string{"WAIT", "2", "200"})
			if replies[0].Err() == nil && proc.Text(replies[1]) == "2" {
				g.mu.Lock()
				g.confirmed = append(g.confirmed, key)
				g.mu.Unlock()
			}
		}
	}
}

// awaitHealth waits until the Sentinels know all nodes, and a new write has reached both replicas.
func (g *sentinelGroup) awaitHealth() (primary *proc.Node) {
	count := func() int {
		g.mu.Lock()
		defer g.mu.Unlock()
		return len(g.confirmed)
	}
	before := count()
	g.sentinels[0].Await("a healthy group", func() bool {
		primary = g.primary()
		return primary != nil && count() > before && !slices.ContainsFunc(g.sentinels, func(s *proc.Node) bool {
			return !strings.Contains(s.Do("SENTINEL", "CKQUORUM", "main"), "OK 3") ||
				strings.Count(s.Do("SENTINEL", "REPLICAS", "main"), fmt.Sprintf("master-link-status ok master-host %s master-port %d ", primary.Host, primary.Port)) != 2
		})
	})
	return primary
}

func (g *sentinelGroup) impairReplica(r *rand.Rand, primary, n *proc.Node) (repair func()) {
	burst := slices.Repeat([][]string{{"SET", "ballast", strings.Repeat("x", 64<<10)}}, oneOf(r, 1, 80))
	fault := oneOf(r, "stays down", "crashes and returns", "stops and returns", "keeps running")
	g.t.Logf("the replica %d %s, with a burst of %d writes", n.Port, fault, len(burst))
	switch fault {
	case "keeps running":
	case "stops and returns":
		n.Stop()
	default:
		n.Kill()
	}
	primary.Send(burst...)
	repair = func() {
		if !n.Running() {
			n.Start()
		}
	}
	if fault != "stays down" {
		repair()
	}
	return repair
}

// replacePrimary fails the primary until the Sentinels have replaced it.
func (g *sentinelGroup) replacePrimary(r *rand.Rand, n *proc.Node) {
	signal := oneOf(r, syscall.SIGKILL, syscall.SIGTERM, syscall.SIGSTOP)
	g.t.Logf("the primary %d is %v", n.Port, signal)
	n.Signal(signal)
	g.sentinels[0].Await("a failover", func() bool { return !slices.Contains([]*proc.Node{nil, n}, g.primary()) })
	if signal == syscall.SIGSTOP {
		n.Signal(syscall.SIGCONT)
		return
	}
	n.ExitCode()
	n.Start()
}
