//go:build integration

// Package suites runs the tests of client libraries on Redis and then on Sextant. scripts/soak.sh suites installs and runs them.
//
// A test that passes on Redis must pass on Sextant, unless testdata lists it with a reason. A listed test must fail. Each run has its own
// network namespace, because the suites use fixed ports and dial other addresses.
package suites

import (
	"cmp"
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
)

var (
	selected  = flag.String("suites", "", "a regular expression for the runs, which have names such as rq/endpoint; none by default")
	reportDir = flag.String("suites.dir", "", "the directory for the reports; a run whose report is there is not repeated")
)

func TestMain(m *testing.M) { proc.Main(m) }

// port is where all suites expect their server.
const port = 6379

// target is a server that a suite runs on.
type target struct {
	name string
	// baseline names the Redis target to compare with. It is empty for Redis itself.
	baseline string
	// version is reported-redis-version, or empty for the default.
	version string
	// cluster says that the suite uses a Redis Cluster client.
	cluster bool
	start   func(t *testing.T, directives ...string)
}

func targets() []target {
	all := []target{{name: "redis", start: startRedis}, {name: "redis-cluster", cluster: true, start: startRedisCluster}}
	for _, plain := range []target{
		{name: "standalone", baseline: "redis", start: startStandalone},
		{name: "endpoint", baseline: "redis", start: startEndpoint},
		{name: "cluster", baseline: "redis-cluster", cluster: true, start: startClientPorts},
	} {
		newer := plain
		newer.name, newer.version = plain.name+"-8.8", "8.8.0"
		all = append(all, plain, newer)
	}
	return all
}

type suite struct {
	name string // of the source package
	// arguments and clusterArguments are those of pytest. The latter are nil if the library's tests cannot use a cluster.
	arguments, clusterArguments []string
	env                         []string
	// python is the interpreter that has the library, or empty for suites-python.
	python string
	// preset is the key group that the library needs on the endpoint, or empty.
	preset string
	// readsVersion says that the library or its tests depend on redis_version.
	readsVersion bool
	// needsSearch says that the tests need the search commands of Redis 8.4. The installed Redis lacks them, so there is no baseline,
	// and every test must pass unless it is listed.
	needsSearch bool
}

// redisPy leaves out the tests that need TLS, a cloud service or several clusters, those that use no server, and those of the modules
// that the installed Redis lacks.
func redisPy(markers string) []string {
	arguments := []string{"tests", "--redis-mod-url=redis://localhost:6379", "-m", markers + " and not (ssl or cp_integration or multidb_integration)"}
	for _, name := range []string{"scenario", "multidb", "http", "auth", "observability", "ssl.py", "background.py",
		"bloom.py", "json.py", "search.py", "timeseries.py"} {
		arguments = append(arguments, "--ignore-glob=*/test_"+name)
	}
	random := strings.Join([]string{
		"test_only_a_stored_read_enters_the_invalidation_table", // reads the entry node's counter for a random key
		"test_can_run_concurrent_pipelines",                     // expects that no other client's command runs between those of a pipeline
		"test_invalidation_burst_during_a_blocking_command",     // expects a pop's reply to follow the invalidations of other shards
		"test_vsim_with_filter",                                 // expects an approximate search of random vectors to miss
		"(test_slowlog_get and not limit)",                      // expects an order among the entries of several shards within one second
		// These expect SPUBLISH to count a subscriber at once. On the endpoint, the count can lag.
		"((test_published_message_to_shard_channel or shard_channel_message_handler) and not cluster)",
		"test_push_handler_sharded_pubsub",
		"test_get_sharded_message_reads_shard_channel_messages",
	}, " or ")
	return append(arguments, "--ignore=tests/maint_notifications", "-k", "not ("+random+")")
}

var suites = []suite{
	{name: "redis", arguments: redisPy("not onlycluster"), clusterArguments: redisPy("onlycluster and not redismod"), readsVersion: true},
	{name: "rq", arguments: []string{"tests"}, preset: "rq", readsVersion: true},
	{
		name:      "django-redis", // the last of the excluded tests depends on the one before it, on any server
		arguments: []string{"tests", "--override-ini=addopts=", "-k", "not (sentinel or usock or settings_default_scan_count)"},
	},
	{
		name: "celery", env: []string{"TEST_BROKER=redis://", "TEST_BACKEND=redis://"},
		arguments: []string{ // the other files test the worker's own process, or other backends
			"t/integration/test_canvas.py", "t/integration/test_group_chains.py", "t/integration/test_inspect.py",
			"t/integration/test_redis_backend.py", "t/integration/test_tasks.py",
			"-p", "celery.contrib.pytest", "-p", "no:asyncio", "-m", "not amqp",
			"-k", "not (" + strings.Join([]string{
				"test_mutable_errback_called_by_chord_from_group_fail_multiple_on_body_failure", // it allows a second for 41 tasks
				"test_trace_log_arguments", // these fail on Redis too, and hang when repeated, because they start no worker
			}, " or ") + ")",
		},
	},
	{
		name: "redisvl", python: "redisvl-suite-python", readsVersion: true, needsSearch: true,
		env: []string{"OMP_NUM_THREADS=1"}, // several runs share the CPUs
		arguments: []string{ // the unit tests and the ignored files use no server
			"tests/integration", "--override-ini=log_cli=false", "--ignore-glob=*vectorizer*", "--ignore-glob=*reranker*", "--ignore-glob=*langcache*",
			"-k", "not test_transport_security", // these compare the HTTP errors of an older FastMCP
		},
	},
}

func (s suite) runsOn(server target) bool {
	if s.needsSearch && server.version == "" {
		return false
	}
	return (!server.cluster || s.clusterArguments != nil) && (server.version == "" || s.readsVersion)
}

// runs returns the selected targets of s, and their baselines.
func (s suite) runs() (runs []target) {
	wanted := func(server target) bool {
		return *selected != "" && s.runsOn(server) && regexp.MustCompile(*selected).MatchString(s.name+"/"+server.name)
	}
	for _, server := range targets() {
		needs := func(other target) bool { return !s.needsSearch && other.baseline == server.name && wanted(other) }
		if wanted(server) || slices.ContainsFunc(targets(), needs) {
			runs = append(runs, server)
		}
	}
	return runs
}

func (s suite) report(server string) string {
	return filepath.Join(*reportDir, s.name+"_"+server+".xml")
}

func TestSuites(t *testing.T) {
	if *reportDir == "" {
		require.NoError(t, flag.Set("suites.dir", t.TempDir())) // proc.Isolated passes it on
	}
	t.Run("run", func(t *testing.T) {
		for _, s := range suites {
			for _, server := range s.runs() {
				if _, err := os.Stat(s.report(server.name)); err == nil {
					continue
				}
				t.Run(s.name+"_"+server.name, func(t *testing.T) {
					t.Parallel()
					if proc.Isolated(t) {
						s.run(t, server)
					}
				})
			}
		}
	})
	for _, s := range suites {
		for _, server := range s.runs() {
			if server.baseline != "" {
				t.Run(s.name+"_"+server.name, func(t *testing.T) { s.judge(t, server) })
			}
		}
	}
}

// runPytest exits without waiting for the workers that a failed test has left running.
const runPytest = "import os, sys, pytest; code = pytest.main(); sys.stdout.flush(); os._exit(code)"

// passTimeout ends a pytest that hangs. Its own timeout does not cover a test that a suite repeats itself.
const passTimeout = 2 * time.Hour

// run starts the server and writes the report. It repeats the failed tests once, because many depend on timing.
func (s suite) run(t *testing.T, server target) {
	var directives []string
	if server.version != "" {
		directives = []string{"--reported-redis-version", server.version}
	}
	if s.preset != "" && strings.HasPrefix(server.name, "endpoint") {
		directives = append(directives, "--cluster-key-group", s.preset)
	}
	server.start(t, directives...)
	dir := t.TempDir() // the tests write into their source tree
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join(os.Getenv("SEXTANT_SUITES"), s.name))), "scripts/soak.sh suites installs the sources")
	arguments := s.arguments
	if server.cluster {
		arguments = s.clusterArguments
	}
	replacements, err := filepath.Abs(filepath.Join("testdata", "python"))
	require.NoError(t, err)
	env := slices.Concat(os.Environ(), s.env, []string{"PYTHONPATH=" + replacements})
	report := s.report(server.name)
	pytest := func(output string, options ...string) {
		common := []string{"-c", runPytest, "-q", "--tb=native", "--timeout=300", "--continue-on-collection-errors", "--junitxml=" + output}
		ctx, cancel := context.WithTimeout(t.Context(), passTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, cmp.Or(s.python, "suites-python"), slices.Concat(common, arguments, options)...)
		log, err := os.Create(output + ".log")
		require.NoError(t, err)
		defer log.Close()
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, env, log, log
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		require.NoError(t, cmd.Start())
		err = cmd.Wait()
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)                                                     // it fails if no worker is left
		require.Contains(t, []int{0, 1, 5}, cmd.ProcessState.ExitCode(), "pytest: %v; see %s", err, log.Name()) // passed, failed, or none selected
	}
	pytest(report + ".first")
	pytest(report+".again", "--last-failed", "--last-failed-no-failures=none")
	require.NoError(t, os.Rename(report+".first", report))
}

// common are the directives that the suites expect of any server.
var common = []string{"--save", "", "--enable-debug-command", "yes"}

func startServer(t *testing.T, program string, directives []string) {
	n := proc.NewNodeOf(t, program, slices.Concat(common, directives)...)
	n.Port = port
	n.Start()
}

func startRedis(t *testing.T, directives ...string) { startServer(t, proc.PinnedRedis(t), directives) }

func startStandalone(t *testing.T, directives ...string) { startServer(t, proc.Binary(), directives) }

// startNodes starts six nodes, the first on port.
func startNodes(t *testing.T, program string, directives []string) *proc.Cluster {
	c := proc.NewCluster(t, slices.Concat(common, directives)...)
	c.Program = cmp.Or(program, c.Program)
	for i := range 6 {
		n := c.NewNode()
		n.Port = port + i
		n.Start()
	}
	return c
}

func startRedisCluster(t *testing.T, directives ...string) {
	c := startNodes(t, proc.PinnedRedis(t), append(directives, "--repl-diskless-sync-delay", "0"))
	c.CreateWithRedisCLI(1)
	c.AwaitAll("has all slots and replicas", func(n *proc.Node) bool {
		replicates := n.Info("master_link_status") == "up" || n.Info("connected_slaves") == "1"
		return replicates && n.ClusterInfo("cluster_state") == "ok"
	})
}

func startClientPorts(t *testing.T, directives ...string) {
	c := startNodes(t, "", directives)
	c.Create(1)
	c.AwaitReady()
	clustertest.AwaitSettled(c)
}

// startEndpoint starts three shards, with the first node's endpoint on port.
func startEndpoint(t *testing.T, directives ...string) {
	c := proc.NewCluster(t, slices.Concat(common, directives)...)
	for i := range 3 {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port+1000*i)).Start()
	}
	c.Create(0)
	c.AwaitReady()
	clustertest.AwaitSettled(c)
}
