//go:build integration

package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	sweepFor   = flag.Duration("sweep.duration", 0, "how long TestSweep starts new seeds")
	sweepTests = flag.String("sweep.tests", ".", "a regular expression for the tests that TestSweep runs")
	sweepDir   = flag.String("sweep.dir", "", "the directory for the logs and plans of TestSweep's failures")
)

// TestSweep is scripts/soak.sh sweep. Each seed runs in its own process, so that a panic or a hang ends only that seed.
func TestSweep(t *testing.T) {
	if *sweepFor == 0 {
		t.Skip("no -sweep.duration")
	}
	selected, err := regexp.Compile(*sweepTests)
	require.NoError(t, err)
	require.DirExists(t, *sweepDir)
	s := sweep{dir: *sweepDir, firstSeed: *simSeed, out: os.Stdout, start: func(args ...string) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], append(args, "-test.timeout=10m")...)
		cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
		return cmd.CombinedOutput()
	}}
	for _, name := range seededTests(t) {
		if selected.MatchString(name) {
			s.tests = append(s.tests, &sweptTest{name: name})
		}
	}
	require.NotEmpty(t, s.tests, "no seeded test matches %s", selected)
	ctx, cancel := context.WithTimeout(t.Context(), *sweepFor)
	defer cancel()
	s.run(ctx, t, runtime.GOMAXPROCS(0))
	if len(s.findings) > 0 {
		t.Errorf("%d kinds of failure; the logs are in %s", len(s.findings), s.dir)
	}
}

// seededTests returns the tests that take their number of seeds from the flags, except for the ablations, which search for a failure.
func seededTests(t *testing.T) (names []string) {
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		require.NoError(t, err)
		for _, decl := range source.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || !strings.HasPrefix(f.Name.Name, "Test") || strings.HasSuffix(f.Name.Name, "Bite") {
				continue
			}
			for node := range ast.Preorder(f) {
				if id, ok := node.(*ast.Ident); ok && (id.Name == "seedCount" || id.Name == "eachFleet") {
					names = append(names, f.Name.Name)
					break
				}
			}
		}
	}
	return names
}

// sweep gives each test an equal share of the time, and reports each kind of failure once.
type sweep struct {
	dir       string
	firstSeed uint64
	start     func(args ...string) (output []byte, err error) // runs the test binary

	mu       sync.Mutex // guards the fields below, and what they point to
	out      io.Writer
	tests    []*sweptTest
	findings []*finding
}

type sweptTest struct {
	name  string
	seeds uint64
	spent time.Duration
}

type finding struct {
	test, kind string
	seeds      int
	command    string // repeats the first failure
}

func (s *sweep) run(ctx context.Context, t *testing.T, workers int) {
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for ctx.Err() == nil {
				assert.NoError(t, s.runSeed())
			}
		})
	}
	wg.Wait()
	for _, test := range s.tests {
		fmt.Fprintf(s.out, "%7d seeds of %s\n", test.seeds, test.name)
	}
	for _, f := range s.findings {
		fmt.Fprintf(s.out, "FAIL %s: %s (seeds: %d)\n    %s\n", f.test, f.kind, f.seeds, f.command)
	}
}

func (s *sweep) runSeed() error {
	s.mu.Lock()
	test := slices.MinFunc(s.tests, func(a, b *sweptTest) int { return cmp.Compare(a.spent, b.spent) })
	seed := s.firstSeed + test.seeds
	test.seeds++
	s.mu.Unlock()

	began := time.Now()
	output, err := s.start("-test.run="+exactly(test.name), fmt.Sprint("-sim.seed=", seed), "-sim.seeds=1")
	s.mu.Lock()
	test.spent += time.Since(began)
	if _, rest, known := strings.Cut(string(output), knownFailure); known && err == nil {
		cause, _, _ := strings.Cut(rest, "\n")
		fmt.Fprintf(s.out, "KNOWN %s: %s (seed %d)\n", test.name, cause, seed)
	}
	s.mu.Unlock()
	if err == nil {
		return nil
	}
	output = fmt.Appendln(output, err)
	file := filepath.Join(s.dir, fmt.Sprint(test.name, "-", seed))
	if err := os.WriteFile(file+".log", output, 0o600); err != nil {
		return err
	}
	if f, first := s.count(test.name, kindOfFailure(string(output))); first {
		command := s.shrink(cmp.Or(failedSubtest(string(output)), test.name), seed, file+".plan")
		s.mu.Lock()
		f.command = command
		s.mu.Unlock()
	}
	return nil
}

func (s *sweep) count(test, kind string) (f *finding, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.findings {
		if f.test == test && f.kind == kind {
			f.seeds++
			return f, false
		}
	}
	f = &finding{test: test, kind: kind, seeds: 1}
	s.findings = append(s.findings, f)
	return f, true
}

// shrink returns the command that repeats a failure. A panic or a scripted scenario leaves no plan, so its seed must do.
func (s *sweep) shrink(test string, seed uint64, plan string) string {
	_, _ = s.start("-test.run="+exactly(test), fmt.Sprint("-sim.seed=", seed), "-sim.seeds=1", "-sim.shrink", "-sim.keep="+plan) // fails again
	command := fmt.Sprintf("go test -tags integration ./cluster/sim -run %s -sim.seed=%d -sim.seeds=1 -sim.trace", shellWord(exactly(test)), seed)
	if _, err := os.Stat(plan); err == nil {
		command += " -sim.plan=" + shellWord(plan)
	}
	return command
}

func shellWord(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// exactly returns the -run pattern for one test or subtest.
func exactly(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

func failedSubtest(output string) string {
	if m := regexp.MustCompile(` --- FAIL: (\S+)`).FindStringSubmatch(output); m != nil {
		return m[1]
	}
	return ""
}

// kindOfFailure returns the panic, the broken invariant or the failed assertion, without the details of the seed.
func kindOfFailure(output string) string {
	for _, pattern := range []string{`(?m)^((?:panic|fatal error): [^\d\[\n]*)`, `t=\d+ ms: ([^:]+):`, `Violation\{At:\d+, Name:"([^"]+)"`, `Error Trace:.*/(\w+\.go:\d+)`, `(.+)\n$`} {
		if m := regexp.MustCompile(pattern).FindStringSubmatch(output); m != nil {
			return strings.TrimSpace(m[1])
		}
	}
	return "no output"
}

func TestSweepFindsTheSeededTests(t *testing.T) {
	names := seededTests(t)
	assert.Subset(t, names, []string{"TestSeeds", "TestShortSeeds", "TestCrossShardUnits", "TestPromotions", "TestEmptyNodesFoundNoSecondCluster"})
	assert.NotContains(t, names, "TestUnitAblationsBite")
	assert.NotContains(t, names, "TestSweep")
}

func TestSweepContinuesAndReportsEachKindOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out strings.Builder
	s := sweep{dir: t.TempDir(), firstSeed: 1, out: &out, tests: []*sweptTest{{name: "TestA"}}}
	s.start = func(args ...string) ([]byte, error) {
		switch args[1] {
		case "-sim.seed=1":
			return []byte("panic: runtime error: index out of range [3]\n"), assert.AnError
		case "-sim.seed=2", "-sim.seed=4":
			if plan, ok := strings.CutPrefix(args[len(args)-1], "-sim.keep="); ok {
				assert.NoError(t, os.WriteFile(plan, nil, 0o600))
			}
			return []byte("--- FAIL: TestA (1s)\n    --- FAIL: TestA/b+c (1s)\n t=5 ms: write lost: " + args[1] + "\n"), assert.AnError
		case "-sim.seed=5":
			cancel()
		}
		return nil, nil
	}
	s.run(ctx, t, 1)
	assert.Equal(t, `      5 seeds of TestA
FAIL TestA: panic: runtime error: index out of range (seeds: 1)
    go test -tags integration ./cluster/sim -run '^TestA$' -sim.seed=1 -sim.seeds=1 -sim.trace
FAIL TestA: write lost (seeds: 2)
    go test -tags integration ./cluster/sim -run '^TestA$/^b\+c$' -sim.seed=2 -sim.seeds=1 -sim.trace -sim.plan='`+s.dir+`/TestA-2.plan'
`, out.String())
	assert.FileExists(t, filepath.Join(s.dir, "TestA-4.log"))
}
