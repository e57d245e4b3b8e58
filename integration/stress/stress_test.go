//go:build integration

// Package stress runs every kind of work at once on every node of a deployment, replicas included, while the replication stream is
// saturated and an operator works. It does not know the right replies. It finds crashes, races, hangs and copies that differ.
//
// A seed fixes the deployment and the work of each round, but not the timing.
package stress

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

var (
	firstSeed = flag.Uint64("stress.seed", 21, "the first seed; the default seeds draw every option of a deployment")
	seedCount = flag.Uint64("stress.seeds", 6, "the number of seeds")
	roundTime = flag.Duration("stress.round", 1200*time.Millisecond, "the least duration of the load in each round")
	waitLimit = flag.Duration("stress.patience", proc.Patience, "the longest wait for a reply or a state")

	starvationTime = flag.Duration("stress.starvation", 10*time.Second, "the time in which each probe needs replies, far above any command")
)

func TestMain(m *testing.M) {
	quiet.RequireForPackage()
	proc.Main(m)
}

// The seeds run in turn, because each saturates the machine.
func TestEverythingAtOnce(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			r := newRun(t, drawSetup(seed, random), random)
			rounds := drawRounds(random)
			last := len(rounds) - 1 // has every kind of work, so each deployment plays it
			for i, m := range rounds {
				if i == last || sample.Includes(int(seed-*firstSeed), i, last) {
					r.play(m)
				}
			}
			r.finish(fmt.Sprintf("seed %d (scripts/soak.sh stress 1 %[1]d)", seed))
		})
	}
}

// mix lists the kinds of work in one round.
type mix []kind

func (m mix) has(k kind) bool { return slices.Contains(m, k) }

func (m mix) without(kinds ...kind) mix { return slices.DeleteFunc(slices.Clone(m), mix(kinds).has) }

// drawRounds returns changing mixes, because one kind of work can hide the fault of another.
func drawRounds(random *rand.Rand) []mix {
	all, dealt := allKinds(), make([]mix, 3)
	for i, at := range random.Perm(len(all)) {
		dealt[i%len(dealt)] = append(dealt[i%len(dealt)], all[at])
	}
	// No full sync repairs a copy here, and no observer of changes makes a replica apply its stream serially.
	undisturbed := all.ordinary().without(blocking, searching, kind(command.Connection))
	// The hot key leaves little time for other work.
	contended := append(slices.Clone(pick(random, dealt...)), hotKey)
	return slices.Concat([]mix{undisturbed}, dealt, []mix{contended, all})
}

// run is one seed. Any goroutine may call fail, which keeps the first failure and ends all work.
type run struct {
	*deployment
	t                          *testing.T
	random                     *rand.Rand    // owned by the test's goroutine
	replyTimeout, stateTimeout time.Duration // changed only between rounds
	ctx                        context.Context
	fail                       context.CancelCauseFunc

	stopping atomic.Bool // the processes are expected to exit
	tally    tally
}

func newRun(t *testing.T, s setup, random *rand.Rand) *run {
	t.Logf("%+v", s)
	r := &run{deployment: deploy(t, s), t: t, random: random, replyTimeout: *waitLimit, stateTimeout: *waitLimit}
	r.ctx, r.fail = context.WithCancelCause(t.Context())
	for _, n := range r.processes() {
		go r.watchExit(n)
	}
	r.compareCopies()
	return r
}

func (r *run) failed() bool { return r.ctx.Err() != nil }

// round owns the clients of one mix.
type round struct {
	*run
	mix     mix
	ended   context.Context
	clients sync.WaitGroup
	stored  atomic.Int64 // by saturate
}

// play runs a round, and then compares the copies.
func (r *run) play(m mix) {
	if r.failed() {
		return
	}
	began := time.Now()
	ended, end := context.WithCancel(r.ctx)
	o := &round{run: r, mix: m, ended: ended}
	o.prepare()
	r.tally.take()
	o.startClients()
	o.startOperator()
	o.sleep(*roundTime / 2) // the probes must meet a load that is under way
	probes := o.startProbes()
	o.sleep(*roundTime / 2)
	undisturbed := slices.Equal(m, m.ordinary())
	if undisturbed { // a busy machine gets more time for the same work
		proc.Poll(20**roundTime, func() bool { return r.failed() || o.stored.Load() >= 1000 })
	}
	o.awaitProbes(probes)
	end()
	o.clients.Wait()
	if undisturbed && o.stored.Load() == 0 {
		r.fail(errors.New("no primary has accepted a pipelined write"))
	}
	loaded, replies := time.Since(began), r.tally.take()
	r.compareCopies()
	r.checkLogs()
	r.t.Logf("%.1f s of load, %.1f s of checks, replies %v to %v", loaded.Seconds(), (time.Since(began) - loaded).Seconds(), replies, m)
}

func (o *round) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-o.ended.Done():
	}
}

// repeat starts a client that calls step until the round ends, with random pauses up to the given one.
func (o *round) repeat(addr string, pause time.Duration, step func(*session)) {
	s := o.newSession(addr)
	o.clients.Go(func() {
		defer s.close()
		for o.ended.Err() == nil {
			step(s)
			o.sleep(time.Duration(s.random.Int64N(int64(pause))))
		}
	})
}

// finish makes the last checks, stops the processes and reports the first failure.
func (r *run) finish(name string) {
	r.checkService()
	r.compareCopies()
	r.terminate()
	r.checkLogs()
	if r.failed() {
		failure := context.Cause(r.ctx).Error() // while the nodes still run
		r.t.Log(r.goroutines())
		r.t.Fatalf("%s: %s\n%+v\nThe logs are in %s", name, failure, r.setup, r.keepLogs())
	}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }
