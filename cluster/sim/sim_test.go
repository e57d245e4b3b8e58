package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

var (
	simSeed   = flag.Uint64("sim.seed", 1, "first seed")
	simSeeds  = flag.Int("sim.seeds", 0, "number of seeds, 0 = the usual number")
	simLen    = flag.Int("sim.length", 20, "length of the faulty phase, in node timeouts")
	simTrace  = flag.Bool("sim.trace", false, "show the last events of a failure")
	simShrink = flag.Bool("sim.shrink", false, "shrink failing plans")
	simPlan   = flag.String("sim.plan", "", "a file with a plan that replaces the one that the test draws for its seed")
	simKeep   = flag.String("sim.keep", "", "a file for the failing plan")
)

func report(pl Plan, r Result) string {
	s := r.Violation.Error() + "\n" + pl.String()
	if *simTrace {
		s += strings.Join(r.Violation.Trace, "\n")
	}
	return s
}

// knownFailure begins a line by which a test tells the sweep of a failure whose cause docs/internals/testing.md lists.
const knownFailure = "known failure: "

// reportKnown reports whether v is a known failure in a run of one seed, and then tells the sweep. The usual seeds must all pass.
func reportKnown(v *Violation) bool {
	known := v.known() && *simSeeds == 1
	if known {
		fmt.Println(knownFailure + v.Name)
	}
	return known
}

// A runner plays a plan, and can record its events.
type runner func(pl Plan, traced bool) Result

func runFaults(pl Plan, traced bool) Result { return play(pl, traced).result() }

// checkPlan plays a plan and fails the test on a violation, which it shrinks, explains and keeps as the flags ask.
func checkPlan(t *testing.T, pl Plan, run runner) Counts {
	t.Helper()
	if *simPlan != "" {
		tune := pl.Tune
		pl = readPlan(t, *simPlan)
		pl.Tune = tune
	}
	r := run(pl, *simTrace)
	if r.Violation == nil || reportKnown(r.Violation) {
		return r.Counts
	}
	if *simShrink && len(pl.Faults) > 0 { // the other runs choose their faults as they go
		pl, _ = shrink(pl, r.Violation.Name, 300, func(pl Plan) Result { return run(pl, false) })
		r = run(pl, *simTrace)
	}
	if *simKeep != "" {
		require.NoError(t, os.WriteFile(*simKeep, []byte(pl.String()), 0o600))
	}
	t.Errorf("seed %d: %s", pl.Seed, report(pl, r))
	return r.Counts
}

func readPlan(t *testing.T, file string) Plan {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	pl, err := ParsePlan(string(text))
	require.NoError(t, err, file)
	return pl
}

// soak is set in the long runs of scripts/soak.sh.
var soak = os.Getenv("SEXTANT_SOAK") != ""

// seedCount is how many seeds a test takes: as many as the flags ask for, else its number for a long run or its usual one.
func seedCount(long, usual int) int {
	switch {
	case *simSeeds != 0:
		return *simSeeds
	case soak:
		return long
	}
	return usual
}

// runSeeds runs the plans of n seeds.
func runSeeds(t *testing.T, n int, plan func(seed uint64) Plan) Counts {
	return checkSeeds(t, n, plan, runFaults)
}

func checkSeeds(t *testing.T, n int, plan func(seed uint64) Plan, run runner) (total Counts) {
	for seed := *simSeed; seed < *simSeed+uint64(n); seed++ {
		total.add(new(checkPlan(t, plan(seed), run)))
	}
	return total
}

// needManySeeds precedes the assertions about what the seeds cover together. A single seed cannot meet them.
func needManySeeds(t *testing.T) {
	if *simSeeds == 1 {
		t.Skip("the coverage checks need more than one seed")
	}
}

// Every seed is a run of its own: other conditions, other faults.
func TestSeeds(t *testing.T) {
	t.Parallel()
	n := seedCount(100, 25)
	began := time.Now()
	total := runSeeds(t, n, func(seed uint64) Plan { return NewPlan(seed, *simLen) })
	t.Logf("%d seeds, %d virtual s in %.1f s: %d steps, %d writes, %d of them lost as S1 allows, %d elections, %d handover events, %d restarts", n,
		total.Virtual/core.Second, time.Since(began).Seconds(), total.Steps, total.Acked, total.LostWrites, total.Elections, total.Handovers, total.Restarts)
	if n >= 25 { // runs that do nothing prove nothing
		require.Greater(t, total.Acked, uint64(n*50))
		require.Greater(t, total.Elections, uint64(n/2))
		require.NotZero(t, total.Handovers)
		require.Greater(t, total.Partials, uint64(n/10))
		require.Greater(t, total.Fulls, uint64(n))
		require.Greater(t, total.Restarts, uint64(8*n))
	}
}

func (c *Counts) add(o *Counts) {
	c.Steps += o.Steps
	c.Messages += o.Messages
	c.Acked += o.Acked
	c.Reads += o.Reads
	c.InDoubt += o.InDoubt
	c.LostWrites += o.LostWrites
	c.Elections += o.Elections
	c.Handoffs += o.Handoffs
	c.Units += o.Units
	c.UnitsInDoubt += o.UnitsInDoubt
	c.ValidatedReads += o.ValidatedReads
	c.InheritedIntents += o.InheritedIntents
	c.replicaReads += o.replicaReads
	c.cuts += o.cuts
	c.Histories += o.Histories
	c.Inherited += o.Inherited
	c.Handovers += o.Handovers
	c.Restarts += o.Restarts
	c.Partials += o.Partials
	c.ColdStarts += o.ColdStarts
	c.Waits += o.Waits
	c.Switches += o.Switches
	c.regroupings += o.regroupings
	c.movedKeys += o.movedKeys
	c.endedWaits += o.endedWaits
	c.droppedRequests += o.droppedRequests
	c.sharedChanges += o.sharedChanges
	c.Fulls += o.Fulls
	c.Virtual += o.Virtual
}

// TestShortSeeds is many small runs: three nodes or six, few timeouts, faults close together.
func TestShortSeeds(t *testing.T) {
	t.Parallel()
	runSeeds(t, seedCount(400, 50), func(seed uint64) Plan { return shortPlan(100000 + seed) })
}

func shortPlan(seed uint64) Plan {
	pl := newPlan(seed, 5, func(p *Params) { p.FaultEvery = p.T / 3 })
	pl.Spares, pl.Foreign = 0, false
	if pl.Primaries > 3 {
		pl.Primaries = 3
	}
	pl.Replicas = 1 + b2i(pl.Primaries == 1)
	kept := pl.Faults[:0]
	for _, f := range pl.Faults {
		f.A, f.B = f.A%(pl.Primaries*(1+pl.Replicas)), f.B%(pl.Primaries*(1+pl.Replicas))
		kept = append(kept, f)
	}
	pl.Faults = kept
	return pl
}

// The same plan gives the same run, to the last effect of the last machine.
func TestDeterminism(t *testing.T) {
	n := uint64(40)
	if !soak {
		n = 10
	}
	seen := map[uint64]bool{}
	for seed := uint64(1); seed <= n; seed++ {
		pl := shortPlan(seed)
		a, b := Run(pl), Run(pl)
		require.Equal(t, a.Hash, b.Hash, "seed %d", seed)
		require.Equal(t, a.Counts, b.Counts, "seed %d", seed)
		seen[a.Hash] = true
	}
	require.Len(t, seen, int(n), "other seeds, other runs")
}

// Plans that once broke something.
func TestKept(t *testing.T) {
	eachKept(t, "testdata/*.plan", func(file string, pl Plan) {
		t.Run(filepath.Base(file), func(t *testing.T) { checkPlan(t, pl, runFaults) })
	})
}

// eachKept gives play the plans in the files that match pattern, of which there is one at least.
func eachKept(t *testing.T, pattern string, play func(file string, pl Plan)) {
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, f := range files {
		play(f, readPlan(t, f))
	}
}

func TestPlanText(t *testing.T) {
	pl := NewPlan(7, 20)
	back, err := ParsePlan("# why\n" + pl.String())
	require.NoError(t, err)
	require.Equal(t, pl.String(), back.String())
	for _, bad := range []string{"seed x", "fault nonsense at=1ns a=0 b=0 dur=1ns x=1", "fault crash", "what 1", "foreign maybe"} {
		_, err := ParsePlan(bad)
		require.Error(t, err, bad)
	}
}

// Shrinking keeps what breaks and drops what does not.
func TestShrink(t *testing.T) {
	pl := newPlan(1, 10, func(p *Params) { p.Omit = core.RuleIncarnation; p.StreamPing = 0 })
	pl.Faults = nil
	for k := range 12 {
		kind := faultWallStep
		if k == 7 {
			kind = faultCrashEmpty
		}
		pl.Faults = append(pl.Faults, Fault{At: core.Mono(k) * pl.Length / 13, Kind: kind, A: 0, B: 1, Dur: 50 * ms})
	}
	r := Run(pl)
	require.NotNil(t, r.Violation)
	small, r := Shrink(pl, r.Violation.Name, 200)
	require.NotNil(t, r.Violation)
	require.Len(t, small.Faults, 1)
	require.Equal(t, faultCrashEmpty, small.Faults[0].Kind)
	require.Zero(t, small.Clients*b2i(small.Clients > 1))
}

// The estimate that bandwidth and the scale table use, against the real codec.
func TestSizeEstimate(t *testing.T) {
	w := newWorld(NewPlan(3, 5), false)
	w.p.Encode = false
	c := bus.NewCodec()
	var est, real, n int
	w.tap = func(m *bus.Msg) {
		b, err := c.Append(nil, m)
		require.NoError(t, err)
		est, real, n = est+frameSize(m), real+len(b), n+1
		require.InEpsilon(t, len(b), frameSize(m), 0.45, "%s: %d bytes, estimate %d", m.Kind(), len(b), frameSize(m))
	}
	for range 6 {
		w.add().start(false)
	}
	w.plan.Primaries, w.plan.Replicas, w.plan.Spares = 3, 1, 0
	require.True(t, w.form())
	w.run(10 * w.p.T)
	require.Greater(t, n, 500)
	require.InEpsilon(t, real, est, 0.1, "%d messages", n)
}

// What a standing monotonic clock does: the contract of core.Mono excludes it.
func TestFrozenClock(t *testing.T) {
	w := newWorld(Plan{Seed: 1, Primaries: 3, Replicas: 1, Clients: 4, Tune: func(p *Params) { *p = calmParams(); p.AutoVoters = true }}, false)
	for range 6 {
		w.add().start(false)
	}
	require.True(t, w.form())
	w.phase = faulty
	w.addClients()
	w.run(w.p.T)
	p := w.procs[0]
	d := 3 * w.p.T
	p.paused = w.now + d
	began := w.now
	w.run(d - 1)
	for _, q := range w.procs { // otherwise it may hear of its successor before it serves a client
		w.net.cutOff(q, p, core.Never)
	}
	p.inbox = nil
	p.clk.lost += w.now - began // the clock stood still while the process was stopped
	w.run(w.p.T)
	require.NotNil(t, w.bad)
	require.Contains(t, []string{"two leased primaries", "executed after a successor"}, w.bad.Name)
}

// calmParams is a good network and quick disks.
func calmParams() Params {
	p := drawParams(1)
	p.T = 1000 * ms
	p.LatMin, p.LatMax, p.Jitter = ms/5, ms/2, ms/10
	p.SlowPct, p.LossPct, p.DupPct, p.Reorder, p.Bandwidth, p.Encode = 0, 0, 0, false, 0, false
	p.FsyncMax, p.RoleDelay, p.Redial = ms, ms, 50*ms
	p.ReplEvery, p.ReplTimeout, p.FullMin, p.FullMax, p.FullOnly = 5*ms, 2000*ms, 5*ms, 20*ms, false
	p.Backlog, p.Keys, p.ClientEvery = 1000, 16, 10*ms
	p.DriftPPM, p.Announce, p.AutoVoters, p.FullCoverage, p.ReplicaMigration = 100, true, true, true, true
	p.MeshLimit, p.ColdGrace, p.LoadMax, p.MixedTimeouts = 64, 10*p.T, 0, false
	p.MaxDataAge, p.persistence, p.saveMax = 10*p.T, savePoints, p.T/5
	return p
}

var _ = slot.Count
