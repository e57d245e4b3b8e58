//go:build integration

package availability

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var (
	diffSeed     = flag.Uint64("diff.seed", 11, "first seed of TestAgainstRedis")
	diffSteps    = flag.Int("diff.steps", 14, "operations per seed")
	diffDuration = flag.Duration("diff.duration", 0, "keep trying further seeds for this long")
)

// outcome is the state of a cluster after one operation.
type outcome struct {
	operation string
	failure   string   // why it did not complete the operation and serve again; this ends the sequence
	lost      []string // acknowledged keys
}

// TestAgainstRedis applies the same random operations to Sextant and to Redis Cluster. After each,
// Sextant must serve all slots if Redis does, and have every acknowledged key that Redis has.
func TestAgainstRedis(t *testing.T) {
	t.Parallel()
	const lanes = 2
	proc.RequireStrace(t)
	redis := proc.Redis(t)
	if later, _ := filepath.Glob(filepath.Join(os.Getenv("SEXTANT_PEERS"), "redis-server=*", "bin", "redis-server")); len(later) > 0 {
		redis = later[0]
	}
	if !partitionable(t) {
		return
	}
	end := time.Now().Add(*diffDuration)
	var wg sync.WaitGroup
	for lane := range uint64(lanes) {
		wg.Go(func() {
			for seed, more := *diffSeed+lane, true; more; seed, more = seed+lanes, time.Now().Before(end) {
				t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { compareWithRedis(t, redis, seed) })
			}
		})
	}
	wg.Wait()
}

func compareWithRedis(t *testing.T, redis string, seed uint64) {
	var ours, theirs []outcome
	var wg sync.WaitGroup
	for binary, outcomes := range map[string]*[]outcome{proc.Binary(): &ours, redis: &theirs} {
		c := newCluster(t, shortTimeout, append([]string{"--cluster-allow-replica-migration", "no"}, durable...)...)
		c.Program = binary
		t.Logf("%s runs in %s", filepath.Base(binary), c.Dir)
		wg.Go(func() { runSequence(c, seed, outcomes) })
	}
	wg.Wait()
	for i, want := range theirs {
		got := ours[i]
		t.Logf("step %d: %s", i, want.operation)
		require.Equal(t, want.operation, got.operation)
		if want.failure != "" {
			t.Skipf("compared only %d steps, because Redis failed: %s", i, want.failure)
		}
		if got.failure != "" {
			t.Fatalf("Redis serves, Sextant does not: %s", got.failure)
		}
		require.Subset(t, want.lost, got.lost, "Sextant lost keys that Redis has")
	}
}

// recorder turns the failure of a command or a wait into an outcome, instead of a failure of the test.
type recorder struct {
	testing.TB
	record func(failure string)
}

func (r recorder) Fatalf(format string, args ...any) {
	r.record(fmt.Sprintf(format, args...))
	runtime.Goexit()
}

// runSequence appends one outcome per operation. A failure ends the calling goroutine.
func runSequence(c *cluster, seed uint64, outcomes *[]outcome) {
	o, rng := &operator{cluster: c}, rand.New(rand.NewPCG(seed, 0))
	op := operation{"form", "cluster", o.form}
	record := func(failure string, lost []string) {
		*outcomes = append(*outcomes, outcome{op.kind + ": " + op.target, failure, lost})
	}
	c.T = recorder{c.T, func(failure string) { record(failure, nil) }}
	for step := range *diffSteps + 1 {
		restoreDisks := o.restoreDisks
		op.apply()
		if rng.IntN(3) == 0 || step == *diffSteps { // otherwise the next operation follows at once
			o.outliveLeases()
		}
		o.converge()
		o.write()
		if restoreDisks != nil {
			restoreDisks()
			o.restoreDisks = nil
		}
		record("", o.missing())
		op = o.choose(rng)
	}
}
