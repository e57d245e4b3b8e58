//go:build integration

package availability

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// This file plays the same faults on a cache of Valkey and of Sextant. CONTRIBUTING.md lists the deliberate differences, which the
// plans leave out.

var (
	valkeySeed  = flag.Uint64("valkey.seed", 1, "first seed of TestCacheFailsOverWheneverValkeyDoes")
	valkeySeeds = flag.Uint64("valkey.seeds", 4, "its number of seeds")
)

const (
	cacheKeys = 200
	// cacheTimeoutMs is the node timeout, and Sentinel's down-after-milliseconds.
	cacheTimeoutMs = 2000
	// valkeyPatience ends the wait for a Valkey shard. A shorter one would only compare fewer rounds.
	valkeyPatience = 20 * time.Second
)

// replicaFault happens to a replica or its link before the primary fails.
type replicaFault string

const (
	breakBriefly  replicaFault = "link breaks for one write"
	breakForBurst replicaFault = "link breaks for 2 MB"
	breakForSync  replicaFault = "link breaks for a full sync"
	slowLink      replicaFault = "link is slow"
	restartEmpty  replicaFault = "restarts empty"
)

// primaryFault ends a round.
type primaryFault string

const (
	primaryKilled   primaryFault = "is killed"
	primaryStopped  primaryFault = "is stopped"
	primaryHangs    primaryFault = "hangs"
	primaryRestarts primaryFault = "restarts empty"
)

type cacheRound struct {
	SlowSnapshots bool // the primary then fails during any full sync
	Replicas      []replicaFault
	Primary       primaryFault
}

type cachePlan struct {
	Sentinels, Replicas int // a cluster has no Sentinels
	Rounds              []cacheRound
}

func drawOne[T comparable](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// drawCachePlan uses a cluster for odd seeds.
func drawCachePlan(seed uint64) cachePlan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := cachePlan{Replicas: drawOne(r, 1, 1, 2)}
	if seed%2 == 0 {
		p.Sentinels = drawOne(r, 1, 3)
	}
	for range drawOne(r, 1, 2) {
		round := cacheRound{
			SlowSnapshots: drawOne(r, true, true, false),
			Primary:       drawOne(r, primaryKilled, primaryKilled, primaryKilled, primaryStopped, primaryHangs, primaryRestarts),
		}
		for range p.Replicas {
			round.Replicas = append(round.Replicas, drawOne(r, breakBriefly, breakForBurst, breakForSync, breakForSync, slowLink, restartEmpty))
		}
		p.Rounds = append(p.Rounds, round)
	}
	return p
}

// cacheShard is one shard without persistence, in a cluster or under Sentinels.
type cacheShard struct {
	t       *testing.T
	program string
	limit   time.Duration // of each wait
	nodes   []*proc.Node

	cluster *proc.Cluster // nil under Sentinels
	network *proc.Network

	sentinels []*proc.Node
	roads     map[*proc.Node]*proc.Road // by which the Sentinels and the other nodes reach a node
}

var cacheDirectives = proc.Words("--save", "", "--repl-diskless-sync-delay", 0, "--shutdown-timeout", 1, "--enable-debug-command", "yes")

func (s *cacheShard) formCluster(replicas int) {
	s.cluster = proc.NewCluster(s.t, slices.Concat(cacheDirectives, proc.Words("--cluster-node-timeout", cacheTimeoutMs))...)
	s.cluster.Program, s.network = s.program, proc.NewNetwork(s.t)
	var announced []string
	for range 3 + replicas {
		n := s.cluster.NewNode("--cluster-allow-replica-migration", "no")
		announced = append(announced, s.network.Attach(n))
		n.Start()
	}
	all := s.cluster.Nodes
	for i, n := range all[:3] {
		n.Must("CLUSTER", "ADDSLOTSRANGE", i*16384/3, (i+1)*16384/3-1)
	}
	for i, n := range all {
		for _, addr := range announced[:i] {
			n.Must("CLUSTER", "MEET", strings.Split(addr, ":"))
		}
	}
	s.cluster.AwaitAll("the cluster", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	for _, n := range all[3:] {
		n.AwaitReply("OK", "CLUSTER", "REPLICATE", all[0].ID)
	}
	s.nodes = append([]*proc.Node{all[0]}, all[3:]...) // the tag {b} is in the first shard
}

func (s *cacheShard) formUnderSentinels(replicas, sentinels int) {
	s.roads = map[*proc.Node]*proc.Road{}
	for i := range 1 + replicas {
		n := proc.NewNodeOf(s.t, s.program, cacheDirectives...)
		s.roads[n], s.nodes = proc.NewRoad(s.t, n.Addr()), append(s.nodes, n)
		if i > 0 {
			s.configure(n, s.nodes[0])
		} else {
			s.configure(n, nil)
		}
		n.Start()
	}
	s.nodes[0].AwaitInfo("connected_slaves", strconv.Itoa(replicas)) // a Sentinel looks for replicas only every ten seconds
	for range sentinels {
		n := proc.NewNodeOf(s.t, s.program)
		n.WriteFile("sentinel.conf", fmt.Sprintf("sentinel monitor m 127.0.0.1 %d %d\nsentinel down-after-milliseconds m %d\nsentinel failover-timeout m %d\n",
			s.roads[s.nodes[0]].Port(), sentinels/2+1, cacheTimeoutMs, 2*cacheTimeoutMs))
		n.Args = []string{n.Path("sentinel.conf"), "--sentinel"}
		s.sentinels = append(s.sentinels, n.Start())
	}
}

// configure sets whom a node under Sentinels replicates after its next start. primary may be nil.
func (s *cacheShard) configure(n, primary *proc.Node) {
	if s.cluster != nil {
		return
	}
	n.Directives = slices.Concat(cacheDirectives, proc.Words("--replica-announce-port", s.roads[n].Port()))
	if primary != nil {
		n.Directives = append(n.Directives, proc.Words("--replicaof", "127.0.0.1", s.roads[primary].Port())...)
	}
}

// writable returns the node that clients find and that accepts writes, or nil.
func (s *cacheShard) writable() *proc.Node {
	for _, n := range s.nodes {
		named := func(sentinel *proc.Node) bool {
			return sentinel.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m") == fmt.Sprintf("[127.0.0.1 %d]", s.roads[n].Port())
		}
		if n.Running() && !n.Stopped() && (s.cluster != nil || slices.ContainsFunc(s.sentinels, named)) && n.Do("SET", "{b}probe", 1) == "OK" {
			return n
		}
	}
	return nil
}

func cacheKeyNames() (keys []string) {
	for i := range cacheKeys {
		keys = append(keys, "{b}"+strconv.Itoa(i))
	}
	return keys
}

// settle waits until every replica has the keys and could be promoted. It returns the primary, or nil if that takes too long.
func (s *cacheShard) settle() (primary *proc.Node) {
	replicas := len(s.nodes) - 1
	var fill []string
	for _, key := range cacheKeyNames() {
		fill = append(fill, key, "v")
	}
	ready := func() bool {
		if primary = s.writable(); primary == nil {
			return false
		}
		if acks := primary.Send(proc.Words("MSET", fill), proc.Words("WAIT", replicas, 200))[1]; proc.Text(acks) != strconv.Itoa(replicas) {
			return false
		}
		return !slices.ContainsFunc(s.sentinels, func(n *proc.Node) bool {
			view := n.Do("SENTINEL", "REPLICAS", "m")
			return n.Info("master0") != fmt.Sprintf("name=m,status=ok,address=127.0.0.1:%d,slaves=%d,sentinels=%d", s.roads[primary].Port(), replicas, len(s.sentinels)) ||
				strings.Contains(view, "s_down") || strings.Contains(view, "disconnected")
		})
	}
	if !proc.Poll(s.limit, ready) {
		return nil
	}
	if s.cluster != nil && s.program == proc.Binary() {
		s.cluster.AwaitReady()
		proc.AwaitEach(s.nodes, "the primary's marker", func(n *proc.Node) bool { return n.Number("repl_marker_epoch") > 0 })
		// The first assignment of slots counts as a move until the next renewal of the lease, which no command shows.
		time.Sleep(cacheTimeoutMs / 2 * time.Millisecond)
	}
	return primary
}

// restartEmpty starts a node again without the RDB file that a full sync leaves, as in a container.
func (s *cacheShard) restartEmpty(n, primary *proc.Node) {
	n.Kill()
	require.NoError(s.t, os.RemoveAll(n.Path("dump.rdb")))
	s.configure(n, primary)
	n.Start()
}

func (s *cacheShard) delay(replica, primary *proc.Node, latency time.Duration) {
	if s.cluster != nil {
		s.network.DelayReplication(replica, latency)
		return
	}
	s.roads[primary].Delay(latency / 2)
	s.roads[replica].Delay(latency / 2)
}

// disturb returns once the replica has reconnected, or has begun a full sync with slow snapshots.
func (s *cacheShard) disturb(replica, primary *proc.Node, fault replicaFault, slowSnapshots bool) {
	syncs := func() int { return primary.Number("sync_full") + primary.Number("sync_partial_ok") }
	before := syncs()
	switch fault {
	case slowLink:
		s.delay(replica, primary, 400*time.Millisecond)
		return
	case restartEmpty:
		s.restartEmpty(replica, primary)
	case breakBriefly, breakForBurst, breakForSync:
		replica.Freeze()
		primary.Do("CLIENT", "KILL", "TYPE", "replica")
		size := 1
		if fault == breakForBurst {
			size = 2 << 20
		}
		if fault == breakForSync { // a write beyond each backlog and tail would take longer than a failover
			primary.Do("DEBUG", "CHANGE-REPL-ID")
		}
		primary.Do("SET", "{b}missed", strings.Repeat("v", size))
		primary.Do("DEL", "{b}missed")
		replica.Signal(syscall.SIGCONT)
	}
	proc.Poll(valkeyPatience, func() bool { // a busy machine may have caused a failover meanwhile
		syncing := slowSnapshots && (replica.Info("master_sync_in_progress") == "1" || primary.Info("rdb_bgsave_in_progress") == "1")
		return syncs() > before && (syncing || replica.Info("master_link_status") == "up")
	})
}

// play reports whether the shard serves its keys after the round. It then brings the failed node back.
func (s *cacheShard) play(round cacheRound) bool {
	primary := s.settle()
	if primary == nil {
		return false
	}
	replicas := slices.DeleteFunc(slices.Clone(s.nodes), func(n *proc.Node) bool { return n == primary })
	if round.SlowSnapshots {
		primary.Must("CONFIG", "SET", "rdb-key-save-delay", 10_000_000/cacheKeys)
	}
	for i, fault := range round.Replicas {
		s.disturb(replicas[i], primary, fault, round.SlowSnapshots)
	}
	primary.Do("SET", "{b}last", 1)
	for _, n := range replicas {
		s.t.Logf("when %s %s, %s has %s keys and is %s", primary.Addr(), round.Primary, n.Addr(), n.Do("DBSIZE"), n.Do("ROLE"))
	}
	switch round.Primary {
	case primaryKilled:
		primary.Kill()
	case primaryStopped:
		primary.Stop()
	case primaryHangs:
		primary.Freeze()
	case primaryRestarts:
		s.restartEmpty(primary, nil)
	}
	var successor *proc.Node
	served := proc.Poll(s.limit, func() bool {
		successor = s.writable()
		return successor != nil && successor.Do("EXISTS", cacheKeyNames()) == strconv.Itoa(cacheKeys)
	})
	if served && successor != primary {
		s.restartEmpty(primary, successor)
	}
	for _, n := range replicas {
		s.delay(n, primary, 0)
	}
	return served
}

// playCache returns the number of consecutive rounds after which the shard has served its keys.
func playCache(t *testing.T, program string, limit time.Duration, plan cachePlan) (served int) {
	s := &cacheShard{t: t, program: program, limit: limit}
	if plan.Sentinels == 0 {
		s.formCluster(plan.Replicas)
	} else {
		s.formUnderSentinels(plan.Replicas, plan.Sentinels)
	}
	for served < len(plan.Rounds) && s.play(plan.Rounds[served]) {
		served++
	}
	return served
}

func TestCacheFailsOverWheneverValkeyDoes(t *testing.T) {
	t.Parallel()
	peers := proc.Peers(t, "redis-server")
	at := slices.IndexFunc(peers, func(program string) bool { return strings.HasPrefix(proc.PeerOf(program), "valkey-server=9.1") })
	if at < 0 {
		t.Skip("Valkey 9.1 is not installed")
	}
	for seed := *valkeySeed; seed < *valkeySeed+*valkeySeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plan, rounds := drawCachePlan(seed), 0
			t.Logf("%+v", plan)
			t.Run("valkey", func(t *testing.T) { rounds = playCache(t, peers[at], valkeyPatience, plan) })
			t.Logf("Valkey serves its keys after %d of %d rounds", rounds, len(plan.Rounds))
			if plan.Rounds = plan.Rounds[:rounds]; rounds > 0 {
				t.Run("sextant", func(t *testing.T) {
					require.Equal(t, rounds, playCache(t, proc.Binary(), proc.Patience, plan), "rounds after which the shard serves its keys")
				})
			}
		})
	}
}
