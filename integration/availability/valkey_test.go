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

// This file plays the same faults on a cache of Valkey and of Sextant. Sextant must serve whenever Valkey does, and with data that is
// no older. Only the write that is in transit at the fault is not compared.
//
// The plans leave out the cases in which a Sextant cluster deliberately waits:
//
//   - Strict mode. The wait protects every acknowledged write.
//   - The primary has save points or an AOF, or runs an earlier release. The wait protects the writes in its files.
//   - The primary has an RDB file that is newer than the replica's copy. The wait protects the writes in that file.
//   - The copy is older than the last move of slots or key groups. The wait protects the keys that moved in, which their source has
//     deleted.
//   - The replica has restarted from an RDB file, and has not replicated since. The wait protects the primary's data, if that node is only
//     cut off; the file may be of any age.
//   - Voters with half of the weight have restarted since the primary failed. The wait protects the primary's files, because those voters
//     no longer know that it has none.
//
// They also leave out the cases in which it replaces a primary that Valkey waits for. If that primary returns with its data, Sextant has
// lost the writes that its successor lacked, and Valkey has not.
//
//   - Most primaries are unreachable, as in a cluster of one or two shards, but the voters have a quorum. Replicas vote, so that the
//     cluster survives more failures.
//   - A copy that Valkey would not promote has everything of a recent replica that cannot be promoted, as with cluster-replica-no-failover.
//     The failover loses no more than the promotion of that replica would.

var (
	valkeySeed  = flag.Uint64("valkey.seed", 1, "first seed of the comparisons with Valkey")
	valkeySeeds = flag.Uint64("valkey.seeds", 4, "their number of seeds")
)

const (
	cacheKeys = 200
	// cacheTimeoutMs is the node timeout, and Sentinel's down-after-milliseconds.
	cacheTimeoutMs = 2000
	// valkeyTimeout ends the wait for a Valkey shard. A shorter one would only compare fewer rounds.
	valkeyTimeout = 20 * time.Second
	// pauseLength is how long a Sextant primary pauses where Valkey does not replace its own. It exceeds each limited wait of an election.
	pauseLength = 4 * cacheTimeoutMs * time.Millisecond
	// slowSnapshot is long enough that no slow full sync ends within a round.
	slowSnapshot = time.Minute

	versionKey = "{b}version"
)

// replicaFault happens to a replica or its link before the primary fails.
type replicaFault string

const (
	breakBriefly  replicaFault = "link breaks for one write"
	breakForBurst replicaFault = "link breaks for 2 MB"
	breakForSync  replicaFault = "link breaks for a full sync"
	slowLink      replicaFault = "link is slow"
	restartEmpty  replicaFault = "restarts empty"
	// returnsDeposed begins its round with a failover. Only the last replica of a round has it.
	returnsDeposed replicaFault = "returns as the deposed primary"
)

// primaryFault ends a round.
type primaryFault string

const (
	primaryKilled   primaryFault = "is killed"
	primaryStopped  primaryFault = "is stopped"
	primaryHangs    primaryFault = "hangs"
	primaryRestarts primaryFault = "restarts empty"
	primaryPauses   primaryFault = "hangs and returns with its data"
)

type cacheRound struct {
	SlowSnapshots bool // the primary then fails during any full sync
	Replicas      []replicaFault
	Primary       primaryFault
}

// linked returns the number of replicas that follow the primary's stream when it fails.
func (r cacheRound) linked() (n int) {
	if r.SlowSnapshots && slices.Contains(r.Replicas, breakForSync) { // that fault ends the history of all replicas
		return 0
	}
	for _, fault := range r.Replicas {
		if !r.SlowSnapshots || fault != restartEmpty && fault != returnsDeposed {
			n++
		}
	}
	return n
}

// cacheOutcome describes a shard that serves its keys after a round.
type cacheOutcome struct {
	Replaced bool // another node is the primary
	Version  int  // the value of versionKey that it serves
	Written  int  // the last value that a primary has acknowledged
}

type cachePlan struct {
	Sentinels, Replicas int // a cluster has no Sentinels
	Rounds              []cacheRound
}

func drawOne[T comparable](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// drawCachePlan uses a cluster for odd seeds. In every 16th seed, only the primary has the newest data, and it returns.
func drawCachePlan(seed uint64) cachePlan {
	if seed%16 == 1 {
		return cachePlan{Replicas: 1, Rounds: []cacheRound{{SlowSnapshots: true, Replicas: []replicaFault{returnsDeposed}, Primary: primaryPauses}}}
	}
	r := rand.New(rand.NewPCG(seed, 0))
	p := cachePlan{Replicas: drawOne(r, 1, 1, 2)}
	if seed%2 == 0 {
		p.Sentinels = drawOne(r, 1, 3)
	}
	for range drawOne(r, 1, 2) {
		round := cacheRound{
			SlowSnapshots: drawOne(r, true, true, false),
			Primary:       drawOne(r, primaryKilled, primaryKilled, primaryKilled, primaryStopped, primaryHangs, primaryRestarts, primaryPauses),
		}
		for range p.Replicas {
			round.Replicas = append(round.Replicas, drawOne(r, breakBriefly, breakForBurst, breakForSync, breakForSync, slowLink, restartEmpty))
		}
		if r.IntN(3) == 0 {
			round.SlowSnapshots, round.Replicas[p.Replicas-1] = true, returnsDeposed
			round.Primary = drawOne(r, round.Primary, primaryPauses)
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
	version int // counts the writes of versionKey, which are the same for each program
	written int // see cacheOutcome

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

// advance writes the next version of the data, and waits until some replicas have it.
func (s *cacheShard) advance(primary *proc.Node, replicas int) {
	s.version++
	if primary.Do("SET", versionKey, s.version) == "OK" {
		s.written = s.version
	}
	proc.Poll(valkeyTimeout, func() bool { // WAIT covers only the writes of its own connection
		return primary.Send(proc.Words("SET", "{b}probe", 1), proc.Words("WAIT", replicas, 1000))[1].Int >= int64(replicas)
	})
}

// settle waits until every replica has the keys and could be promoted. It returns the primary, or nil if that takes too long.
func (s *cacheShard) settle() (primary *proc.Node) {
	replicas := len(s.nodes) - 1
	var fill []string
	for _, key := range cacheKeyNames() {
		fill = append(fill, key, "v")
	}
	ready := func() bool {
		primary = s.writable()
		if primary == nil {
			return false
		}
		if acks := primary.Send(proc.Words("MSET", fill), proc.Words("WAIT", replicas, 200))[1]; proc.Text(acks) != strconv.Itoa(replicas) {
			return false
		}
		return !slices.ContainsFunc(s.sentinels, func(n *proc.Node) bool {
			// Until a Sentinel has connected to a new primary, it counts that primary's silence from the failover.
			view := n.Do("SENTINEL", "MASTER", "m") + n.Do("SENTINEL", "REPLICAS", "m")
			return n.Info("master0") != fmt.Sprintf("name=m,status=ok,address=127.0.0.1:%d,slaves=%d,sentinels=%d", s.roads[primary].Port(), replicas, len(s.sentinels)) ||
				strings.Contains(view, "s_down") || strings.Contains(view, "disconnected")
		})
	}
	if !proc.Poll(s.limit, ready) {
		return nil
	}
	s.advance(primary, replicas)
	if s.cluster != nil && s.program == proc.Binary() {
		s.cluster.AwaitReady()
		proc.AwaitEach(s.nodes, "the primary's marker", func(n *proc.Node) bool { return n.Number("repl_marker_epoch") > 0 })
		// The first assignment of slots counts as a move until the next renewal of the lease, which no command shows.
		time.Sleep(cacheTimeoutMs / 2 * time.Millisecond)
	}
	return primary
}

// killWithChildren also ends the process that writes Valkey's snapshot, as in a container. Kill would wait for it.
func killWithChildren(n *proc.Node) {
	if !n.Running() {
		return
	}
	n.Freeze()
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", n.PID()))
	for child := range strings.FieldsSeq(string(children)) {
		if pid, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	n.Kill()
}

// restartEmpty starts a node again without the RDB file that a full sync leaves, as in a container.
func (s *cacheShard) restartEmpty(n, primary *proc.Node) {
	killWithChildren(n)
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

// depose freezes the primary just after a write that its replicas lack, and has its successor accept a write. It returns the
// successor, or nil if there is none in time.
func (s *cacheShard) depose(primary *proc.Node) (successor *proc.Node) {
	for _, n := range s.others(primary) {
		n.Freeze()
	}
	primary.Send(proc.Words("CLIENT", "KILL", "TYPE", "replica"), proc.Words("SET", "{b}last", 1))
	primary.Freeze()
	for _, n := range s.others(primary) {
		n.Signal(syscall.SIGCONT)
	}
	if !proc.Poll(s.limit, func() bool { successor = s.writable(); return successor != nil }) {
		return nil
	}
	s.advance(successor, len(s.nodes)-2)
	time.Sleep(cacheTimeoutMs / 2 * time.Millisecond) // see settle
	return successor
}

func (s *cacheShard) others(n *proc.Node) []*proc.Node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(other *proc.Node) bool { return other == n })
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
	case returnsDeposed:
		replica.Signal(syscall.SIGCONT)
	case breakBriefly, breakForBurst, breakForSync:
		replica.Freeze()
		if fault == breakForSync { // a write beyond each backlog and tail would take longer than a failover
			primary.Do("DEBUG", "CHANGE-REPL-ID")
		}
		primary.Do("CLIENT", "KILL", "TYPE", "replica")
		s.advance(primary, 0)
		size := 1
		if fault == breakForBurst {
			size = 2 << 20
		}
		primary.Do("SET", "{b}missed", strings.Repeat("v", size))
		primary.Do("DEL", "{b}missed")
		replica.Signal(syscall.SIGCONT)
	}
	proc.Poll(valkeyTimeout, func() bool { // a busy machine may have caused a failover meanwhile
		syncing := slowSnapshots && (replica.Info("master_sync_in_progress") == "1" || primary.Info("rdb_bgsave_in_progress") == "1")
		return syncs() > before && (syncing || replica.Info("master_link_status") == "up")
	})
}

// play reports whether the shard serves its keys after the round. It then brings the failed node back. valkey is the outcome of the
// same round on Valkey, or nil if this is Valkey.
func (s *cacheShard) play(round cacheRound, valkey *cacheOutcome) (_ cacheOutcome, served bool) {
	primary := s.settle()
	if primary == nil {
		return cacheOutcome{}, false
	}
	replicas := s.others(primary)
	if slices.Contains(round.Replicas, returnsDeposed) {
		deposed := primary
		primary = s.depose(deposed)
		if primary == nil {
			return cacheOutcome{}, false
		}
		replicas = append(slices.DeleteFunc(replicas, func(n *proc.Node) bool { return n == primary }), deposed)
	}
	if round.SlowSnapshots {
		primary.Must("CONFIG", "SET", "rdb-key-save-delay", slowSnapshot.Microseconds()/cacheKeys)
	}
	for i, fault := range round.Replicas {
		s.disturb(replicas[i], primary, fault, round.SlowSnapshots)
	}
	s.advance(primary, round.linked())
	primary.Do("SET", "{b}last", 1) // it may be in transit, so it is not compared
	for _, n := range replicas {
		s.t.Logf("when %s %s, %s has %s keys and is %s", primary.Addr(), round.Primary, n.Addr(), n.Do("DBSIZE"), n.Do("ROLE"))
	}
	began := time.Now()
	s.fail(primary, round.Primary, valkey)
	if valkey == nil && round.Primary == primaryRestarts && time.Since(began) > cacheTimeoutMs/2*time.Millisecond {
		return cacheOutcome{}, false // on a busy machine, Valkey may have failed over as after a kill
	}

	var successor *proc.Node
	outcome := cacheOutcome{Written: s.written}
	served = proc.Poll(s.limit, func() bool {
		successor = s.writable()
		if successor == nil || successor.Do("EXISTS", cacheKeyNames()) != strconv.Itoa(cacheKeys) {
			return false
		}
		var err error
		outcome.Version, err = strconv.Atoi(successor.Do("GET", versionKey))
		return err == nil
	})
	outcome.Replaced = served && successor != primary
	if outcome.Replaced {
		s.restartEmpty(primary, successor)
	} else if served {
		primary.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
		primary.Must("CLIENT", "KILL", "TYPE", "replica") // ends the slow full syncs
	}
	for _, n := range replicas {
		s.delay(n, primary, 0)
	}
	return outcome, served
}

func (s *cacheShard) fail(primary *proc.Node, fault primaryFault, valkey *cacheOutcome) {
	switch fault {
	case primaryKilled:
		killWithChildren(primary)
	case primaryStopped:
		primary.Stop()
	case primaryHangs:
		primary.Freeze()
	case primaryRestarts:
		s.restartEmpty(primary, nil)
	case primaryPauses:
		limit := s.limit
		if valkey != nil && !valkey.Replaced {
			limit = pauseLength
		}
		primary.Freeze()
		// A primary that has been replaced could not change the outcome, and where Valkey replaces it, Sextant must too.
		if replaced := proc.Poll(limit, func() bool { return s.writable() != nil }); !replaced && (valkey == nil || !valkey.Replaced) {
			primary.Signal(syscall.SIGCONT)
		}
	}
}

// playCache returns the outcomes of the rounds, up to the first after which the shard does not serve its keys. With the outcomes
// of Valkey, it plays only their rounds.
func playCache(t *testing.T, program string, limit time.Duration, plan cachePlan, valkey []cacheOutcome) (outcomes []cacheOutcome) {
	s := &cacheShard{t: t, program: program, limit: limit}
	if plan.Sentinels == 0 {
		s.formCluster(plan.Replicas)
	} else {
		s.formUnderSentinels(plan.Replicas, plan.Sentinels)
	}
	defer func() {
		for _, n := range s.nodes {
			killWithChildren(n)
		}
	}()
	if valkey != nil {
		plan.Rounds = plan.Rounds[:len(valkey)]
	}
	for i, round := range plan.Rounds {
		var reference *cacheOutcome
		if valkey != nil {
			reference = &valkey[i]
		}
		outcome, served := s.play(round, reference)
		if !served {
			break
		}
		outcomes = append(outcomes, outcome)
	}
	t.Logf("the shard serves its keys after %d of %d rounds: %+v", len(outcomes), len(plan.Rounds), outcomes)
	return outcomes
}

func valkeyProgram(t *testing.T) string {
	peers := proc.Peers(t, "redis-server")
	at := slices.IndexFunc(peers, func(program string) bool { return strings.HasPrefix(proc.PeerOf(program), "valkey-server=9.1") })
	if at < 0 {
		t.Skip("Valkey 9.1 is not installed")
	}
	return peers[at]
}

func TestCacheFailsOverWheneverValkeyDoes(t *testing.T) {
	t.Parallel()
	program := valkeyProgram(t)
	for seed := *valkeySeed; seed < *valkeySeed+*valkeySeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plan := drawCachePlan(seed)
			t.Logf("%+v", plan)
			var valkey []cacheOutcome
			t.Run("valkey", func(t *testing.T) { valkey = playCache(t, program, valkeyTimeout, plan, nil) })
			if len(valkey) == 0 {
				return
			}
			t.Run("sextant", func(t *testing.T) {
				outcomes := playCache(t, proc.Binary(), proc.Patience, plan, valkey)
				require.Len(t, outcomes, len(valkey), "rounds after which the shard serves its keys")
				for i, got := range outcomes {
					require.GreaterOrEqual(t, got.Version, min(valkey[i].Version, got.Written), "after round %d, the data is older than Valkey's", i+1)
				}
			})
		})
	}
}
