//go:build integration

// Package parity runs seeded mixes of ordinary clients on Sextant and on a reference server at the same time. A seed fails if a
// client gets an error, a disconnection, a missing reply or message, or a wait of seconds that it does not get from the reference.
// differences_test.go lists the exceptions.
//
// A seed fixes the clients and the configuration, but not their timing.
package parity

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

var (
	firstSeed    = flag.Uint64("parity.seed", 1, "the first seed")
	redisSeeds   = flag.Uint64("parity.seeds", 6, "the number of seeds that run against Redis")
	releaseSeeds = flag.Uint64("parity.release-seeds", 2, "the number of seeds that run against the last release")
)

const (
	// runTime is how long clients start new requests.
	runTime = 9 * time.Second
	// longWait is a usual client timeout. A wait fails if it exceeds twice the reference's longest wait by this much.
	longWait = 2 * time.Second
)

func TestMain(m *testing.M) { proc.Main(m) }

func TestAgainstRedis(t *testing.T) {
	t.Parallel()
	redis := proc.PinnedRedis(t)
	eachSeed(t, *redisSeeds, func(t *testing.T, seed uint64) {
		reference, subject := drawMix(seed, nil), drawMix(seed, nil)
		compare(t, startRedis(t, redis, reference), startSextant(t, proc.Binary(), subject))
	})
}

// TestAgainstLastRelease adds the clients that Redis cannot serve.
func TestAgainstLastRelease(t *testing.T) {
	t.Parallel()
	release := proc.PreviousRelease(t)
	eachSeed(t, *releaseSeeds, func(t *testing.T, seed uint64) {
		reference, subject := drawMix(seed, sextantWorkloads), drawMix(seed, sextantWorkloads)
		compare(t, startSextant(t, release, reference), startSextant(t, proc.Binary(), subject))
	})
}

func eachSeed(t *testing.T, count uint64, test func(t *testing.T, seed uint64)) {
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			test(t, seed)
		})
	}
}

// compare runs both servers' clients at the same time, so that a busy machine slows both.
func compare(t *testing.T, reference, subject *server) {
	t.Log(subject.mix)
	var running sync.WaitGroup
	running.Go(reference.run)
	running.Go(subject.run)
	running.Wait()

	for i, a := range subject.mix.actors {
		expected, actual := reference.sessions[i].outcome, subject.sessions[i].outcome
		t.Logf("%s: %v; reference: %v", a, actual, expected)
		for _, f := range excessFaults(expected, actual) {
			report := fmt.Sprintf("%s: %s: %s", a, f, actual.faults[f])
			if reason := deliberate(subject.mix, a, f); reason != "" {
				t.Logf("allowed: %s (%s)", report, reason)
			} else {
				t.Errorf("DIFFERENCE: %s", report)
			}
		}
	}
	for _, n := range subject.nodes {
		t.Logf("%s keys, evicted_keys %s, evicted_clients %s", n.Must("DBSIZE"), n.Info("evicted_keys"), n.Info("evicted_clients"))
	}
}

// excessFaults returns the faults of actual that the reference's client did not have.
func excessFaults(reference, actual outcome) []fault {
	faults := slices.SortedFunc(maps.Keys(actual.faults), func(a, b fault) int { return strings.Compare(a.String(), b.String()) })
	return slices.DeleteFunc(faults, func(f fault) bool {
		if f.kind == waited {
			return actual.longestNetWait <= longWait+2*reference.longestWait
		}
		_, same := reference.faults[f]
		return same
	})
}
