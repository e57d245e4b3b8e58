//go:build integration

// Package system tests whole clusters of real processes under overlapping faults and operations.
//
// A seed draws a setup and plays several rounds. A round starts on a healthy cluster, overlaps entries of the operations table while the
// clients of the workloads table run, and ends all faults. When the cluster has recovered, the entries of the judgements table compare
// what the clients were told with what the nodes and their files hold. Scenarios are scripted rounds with the same judgements.
//
// A seed fixes the random choices but not the timing, so reproducing a failure can take several runs.
package system

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

var (
	firstSeed = flag.Uint64("system.seed", 1, "the first seed")
	seedCount = flag.Uint64("system.seeds", 4, "the number of seeds")
	rounds    = flag.Int("system.rounds", 3, "the rounds of each seed")
)

func TestMain(m *testing.M) {
	quiet.RequireForPackage()
	proc.Main(m)
}

func TestRandomRounds(t *testing.T) {
	t.Parallel()
	for i := range *seedCount {
		seed := *firstSeed + i
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			t.Logf("to repeat: scripts/soak.sh system 1 %d", seed)
			r := rand.New(rand.NewPCG(seed, 0))
			s := drawSetup(r, seed)
			if s.shape == withSentinel {
				playSentinelRounds(t, s, r)
				return
			}
			w := newWorld(t, s)
			if w.upgrades {
				upgrade(w, fork(r))
			}
			if seed%2 == 0 { // an index makes replicas apply their stream serially, so half of the seeds have none
				w.startSearch(rand.New(rand.NewPCG(seed, 1)))
			}
			if w.compact {
				writeDocuments(w, fork(r))
			}
			for range *rounds {
				playRound(w, r)
				w.endRound()
			}
		})
	}
}

// playRound starts a few operations, and ends them in a random order.
func playRound(w *world, r *rand.Rand) {
	var open []func()
	for left := 1 + r.IntN(4); left+len(open) > 0; {
		if left > 0 && (len(open) == 0 || r.IntN(4) > 0) {
			left--
			open = append(open, drawOperation(w.setup, r).start(w, fork(r)))
		} else {
			i := r.IntN(len(open))
			open[i]()
			open = slices.Delete(open, i, i+1)
		}
		if r.IntN(2) == 0 {
			w.judgeService()
		}
		if len(open) > 0 {
			w.wait(oneOf(r, 0, 0, 0.03, 0.1, 0.3, 0.5, 1.1, 1.5, 3.5))
		}
		if r.IntN(2) == 0 {
			w.judgeReports()
		}
	}
}

// fork returns a generator for draws that depend on the cluster's state, so that they do not shift the later draws from r.
func fork(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }

func oneOf[T comparable](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

type shape struct {
	shards, replicas int
	witness          bool
	selfForming      bool
}

var (
	sixNodes     = shape{shards: 3, replicas: 1}
	nineNodes    = shape{shards: 3, replicas: 2}
	noReplicas   = shape{shards: 3}
	withSentinel = shape{replicas: 2}
	oneShard     = shape{shards: 1, replicas: 2}
	withWitness  = shape{shards: 1, replicas: 1, witness: true}
	selfForming  = shape{shards: 3, replicas: 1, selfForming: true}
)

type persistence string

const (
	snapshots   persistence = "snapshots"
	aofEverysec persistence = "everysec"
	aofAlways   persistence = "always"
	noFiles     persistence = "none"
)

func (p persistence) hasAOF() bool { return p == aofEverysec || p == aofAlways }

func (p persistence) directives() []string {
	if p.hasAOF() {
		return []string{"--appendonly", "yes", "--appendfsync", string(p)}
	}
	if p == noFiles {
		return []string{"--save", ""}
	}
	return []string{"--appendonly", "no"}
}

// setup is the configuration of a cluster and its clients.
type setup struct {
	shape
	disk            persistence
	strict          bool
	loops           int  // 0 sets no directive
	defaultLoops    bool // see proc.DefaultLoops
	moving          bool // connections change loops after every request
	endpoint        bool // the clients use the endpoint instead of the ordinary port
	partialCoverage bool
	passwords       bool
	compact         bool   // value compression and adaptive eviction
	caches          bool   // cache databases; see cacheDirectives
	load            string // repl-diskless-load, if not the default
	syncFromDisk    bool
	proxied         bool             // allows partitions, but a dead node's address then accepts connections
	latency         time.Duration    // of all replication links; needs proxied
	upgrades        bool             // the cluster starts with the previous release
	timeout         time.Duration    // the node timeout; 0 is one second, or two for nine nodes
	prepare         func(*proc.Node) // if set, it adjusts each node before its first start
}

func drawSetup(r *rand.Rand, seed uint64) setup {
	s := setup{
		shape:           oneOf(r, sixNodes, sixNodes, sixNodes, sixNodes, selfForming, oneShard, oneShard, oneShard, withWitness, nineNodes, noReplicas, withSentinel),
		disk:            oneOf(r, aofEverysec, aofEverysec, aofEverysec, aofEverysec, aofEverysec, snapshots, snapshots, aofAlways, noFiles),
		strict:          r.IntN(3) != 0,
		loops:           oneOf(r, 1, 1, 2, 3),
		endpoint:        r.IntN(2) == 0,
		partialCoverage: r.IntN(2) == 0,
		passwords:       r.IntN(2) == 0,
		proxied:         r.IntN(2) == 0,
		upgrades:        r.IntN(2) == 0,
		load:            oneOf(r, "", "", "on-empty-db", "swapdb", "flush-before-load"),
		syncFromDisk:    r.IntN(4) == 0,
	}
	s.compact = s.partialCoverage == s.passwords // half of the seeds, without a draw that would change the others
	s.caches = s.shape != withSentinel && seed%3 != 0
	if seed%4 < 2 { // independent of the search index
		s.loops, s.defaultLoops = 0, true
	}
	s.moving = s.loops > 1 && s.proxied == s.passwords
	if s.proxied {
		s.latency = oneOf(r, 0, 2*time.Millisecond, 10*time.Millisecond, 30*time.Millisecond)
	}
	return s
}
