//go:build integration

package stress

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// setup is a deployment in which each primary has one replica.
type setup struct {
	shards   int // 0 is a standalone primary
	sentinel bool
	endpoint bool
	loops    int    // 0 for proc.DefaultLoops
	policy   string // of a full node, or empty if there is no maxmemory
	caches   bool   // the policy applies only to cache databases, which the operator changes
	config   []string
}

// drawSetup gives any five consecutive seeds all shapes, and every other seed the default event loops.
func drawSetup(seed uint64, random *rand.Rand) setup {
	s := []setup{{shards: 1}, {shards: 2}, {}, {shards: 3}, {sentinel: true}}[seed%5]
	if seed%2 == 1 {
		s.loops = pick(random, 1, 2, 3, 4, 8)
	}
	s.endpoint = s.shards > 0 && random.IntN(3) > 0
	s.policy = pick(random, "", pick(random, "allkeys-lru", "allkeys-lfu", "allkeys-adaptive", "volatile-lru", "noeviction"))
	hasDatabases := s.endpoint || s.shards == 0
	s.caches = s.policy != "" && hasDatabases && (seed%8 == 1 || seed%8 == 4) // a draw would change the other options
	if s.caches && !strings.HasPrefix(s.policy, "allkeys") {
		s.policy = "allkeys-lru"
	}
	options := []string{"appendonly no", "value-compression yes", `save ""`, "repl-diskless-load swapdb", "repl-backlog-size 4mb",
		"busy-reply-threshold 5"}
	if s.shards > 0 {
		options = append(options, "cluster-consistency async")
	}
	s.config = slices.DeleteFunc(options, func(string) bool { return random.IntN(2) == 0 })
	return s
}

// deployment is immutable after deploy.
type deployment struct {
	setup
	nodes     []*proc.Node    // with data
	pairs     [][2]*proc.Node // the two nodes of each shard, in either role
	sentinels []*proc.Node
	endpoints []string
}

func deploy(t *testing.T, s setup) *deployment {
	d := &deployment{setup: s}
	if s.shards > 0 {
		d.formCluster(t)
		return d
	}
	primary, replica := d.start(proc.NewNode(t)), d.start(proc.NewNode(t))
	d.pairs = [][2]*proc.Node{{primary, replica}}
	replica.Must("REPLICAOF", primary.Host, primary.Port)
	replica.AwaitCaughtUp(primary)
	if s.sentinel {
		d.startSentinel(t, primary)
	}
	return d
}

// formCluster does without `cluster create`, which requires three shards.
func (d *deployment) formCluster(t *testing.T) {
	c := proc.NewCluster(t)
	for i := range d.shards {
		primary := d.start(c.NewNode())
		if i > 0 {
			c.Join(primary, c.Nodes[0])
		}
		primary.MustRetry("CLUSTER", "ADDSLOTSRANGE", slot.Count*i/d.shards, slot.Count*(i+1)/d.shards-1)
		d.pairs = append(d.pairs, [2]*proc.Node{primary, c.Replicate(c.Join(d.start(c.NewNode()), primary), primary)})
	}
	c.AwaitReady()
}

// haltOnRace turns a report of the race detector into a crash.
const haltOnRace = "GORACE=halt_on_error=1 atexit_sleep_ms=0"

func (d *deployment) start(n *proc.Node) *proc.Node {
	config := append([]string{"enable-debug-command yes", "repl-diskless-sync-delay 0", "aclfile users.acl"}, d.config...)
	if d.loops > 0 {
		config = append(config, fmt.Sprint("event-loops ", d.loops))
	}
	if d.caches {
		config = append(config, "maxmemory 16mb", "maxmemory-cache-databases 1", "maxmemory-cache-policy "+d.policy)
	} else if d.policy != "" {
		config = append(config, "maxmemory 16mb", "maxmemory-policy "+d.policy)
	}
	if d.endpoint {
		port := strconv.Itoa(proc.FreePort(n.T))
		// A transaction waits for a slot that moveKeys has left open, by default for as long as the test waits for a reply.
		config = append(config, "cluster-endpoint-port "+port, "cluster-endpoint-retry-timeout 3000")
		d.endpoints = append(d.endpoints, net.JoinHostPort(n.Host, port))
	}
	n.WriteFile("users.acl", "")
	n.WriteFile("node.conf", strings.Join(config, "\n"))
	n.Args, n.Env = []string{n.Path("node.conf")}, append(proc.DefaultLoops(), haltOnRace)
	d.nodes = append(d.nodes, n)
	return n.Start()
}

// startSentinel starts a Sentinel that reacts quickly, and takes no stall of the machine for a failure.
func (d *deployment) startSentinel(t *testing.T, primary *proc.Node) {
	n, never := proc.NewNode(t), proc.Forever.Milliseconds()
	n.Args, n.Env = []string{"sentinel", n.Path("sentinel.conf")}, append(proc.DefaultLoops(), haltOnRace)
	n.WriteFile("sentinel.conf", "")
	n.Start().Must("SENTINEL", "DEBUG", "info-period", 200, "publish-period", 200, "tilt-trigger", never)
	n.Must("SENTINEL", "MONITOR", "main", primary.Host, primary.Port, 1)
	n.Must("SENTINEL", "SET", "main", "down-after-milliseconds", never, "failover-timeout", 5000)
	d.sentinels = append(d.sentinels, n)
}

func (d *deployment) processes() []*proc.Node { return slices.Concat(d.nodes, d.sentinels) }

// addrs returns the ordinary ports of the nodes, and then their endpoints.
func (d *deployment) addrs() (addrs []string) {
	for _, n := range d.nodes {
		addrs = append(addrs, n.Addr())
	}
	return append(addrs, d.endpoints...)
}
