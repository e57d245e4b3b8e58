//go:build integration

// Package apps runs real applications with their default settings on the cluster endpoint, behind HAProxy, while nodes are killed
// and restarted. scripts/soak.sh apps installs and runs all of them.
//
// An application is a producer and a worker in testdata. They append job numbers to the files accepted, failed and done in
// $APP_DIR. While the file pause exists, the producer submits nothing and appends to paused.
package apps

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

var (
	selected = flag.String("apps", "bullmq", "a regular expression for the applications to run")
	shards   = flag.Int("apps.shards", 1, "the number of shards; with more than one, the test also reshards")
	parallel = flag.Bool("apps.parallel", false, "set cluster-endpoint-parallel")
	backlog  = flag.Int("apps.backlog", 100_000, "the number of jobs with which Laravel's queue starts")
)

func TestMain(m *testing.M) {
	quiet.RequireForPackage()
	proc.Main(m)
}

// delivery says when an application's worker can lose a job that the server has stored.
type delivery int

const (
	// atLeastOnce: never.
	atLeastOnce delivery = iota
	// popped: when a node is killed between removing the job from a list and delivering the reply, as with any server.
	popped
	// stored: never, and the worker reads all jobs back at the end.
	stored
	// broadcast: the server stores nothing, and a job is accepted when the worker has answered.
	broadcast
)

type application struct {
	name     string
	preset   string // of the key group that it needs or benefits from with several shards
	delivery delivery
	// installed succeeds if the application's libraries are present.
	installed, producer, worker []string
}

var applications = []application{
	{"sidekiq", "sidekiq", popped, []string{"sidekiq-ruby", "-e", `require "sidekiq"`}, []string{"sidekiq-ruby", "sidekiq_app.rb"},
		[]string{"sidekiq-ruby", "-e", `load Gem.bin_path("sidekiq", "sidekiq")`, "--", "-r", "./sidekiq_app.rb"}},
	{"celery", "celery", popped, []string{"python3", "-c", "import celery, redis"}, []string{"python3", "celery_app.py"},
		[]string{"python3", "-m", "celery", "-A", "celery_app", "worker"}},
	{"rq", "rq", popped, []string{"python3", "-c", "import rq"}, []string{"python3", "rq_app.py"}, []string{"python3", "-m", "rq.cli", "worker"}},
	{"arq", "", atLeastOnce, []string{"arq-python", "-c", "import arq"}, []string{"arq-python", "arq_app.py"},
		[]string{"arq-python", "-m", "arq", "arq_app.WorkerSettings"}},
	pythonApplication("django", "", stored, "django"),
	{"dramatiq", "dramatiq", popped, []string{"python3", "-c", "import dramatiq"}, []string{"python3", "dramatiq_app.py"},
		[]string{"python3", "-m", "dramatiq", "dramatiq_app", "--processes", "1"}},
	{"laravel", "laravel", atLeastOnce, []string{"laravel-php", "-r", `require "Illuminate/autoload.php";`},
		[]string{"laravel-php", "laravel_app.php", "produce"}, []string{"laravel-php", "laravel_app.php", "work"}},
	pythonApplication("channels", "channels", popped, "channels_redis"),
	pythonApplication("cacheops", "cacheops", broadcast, "django"),
	nodeApplication("bullmq", "bull", atLeastOnce),
	nodeApplication("bull", "bull", atLeastOnce),
	nodeApplication("bee-queue", "bee-queue", atLeastOnce),
	nodeApplication("node-resque", "resque", popped),
	nodeApplication("rsmq", "rsmq", atLeastOnce),
	nodeApplication("bottleneck", "bottleneck", broadcast),
	pythonApplication("redisvl", "", stored, "redisvl"),
	pythonApplication("langchain-redis", "", stored, "langchain_redis"),
	pythonApplication("langgraph-checkpointer", "", stored, "langgraph.checkpoint.redis"),
	nodeApplication("redis-om", "", stored),
	searchApplication("langchain", "@langchain/redis"),
	searchApplication("langgraph", "@langchain/langgraph-checkpoint-redis"),
	{"nchan", "", atLeastOnce, []string{"nchan-nginx", "-v"}, []string{"python3", "nchan_app.py", "produce"}, []string{"python3", "nchan_app.py", "work"}},
	{"socketio", "", broadcast, []string{"node", "-e", `require.resolve("socket.io")`}, []string{"node", "socketio_app.cjs", "produce"},
		[]string{"node", "socketio_app.cjs", "work"}},
}

func nodeApplication(name, preset string, d delivery) application {
	file := name + "_app.cjs"
	return application{name, preset, d, []string{"node", "-e", `require.resolve("` + name + `")`}, []string{"node", file, "produce"}, []string{"node", file, "work"}}
}

func searchApplication(name, library string) application {
	app := nodeApplication(name, "", stored)
	app.installed = nodeApplication(library, "", stored).installed
	return app
}

// pythonApplication runs if Python can import the module.
func pythonApplication(name, preset string, d delivery, module string) application {
	file := name + "_app.py"
	return application{name, preset, d, []string{"python3", "-c", "import " + module}, []string{"python3", file, "produce"}, []string{"python3", file, "work"}}
}

func TestApplications(t *testing.T) {
	t.Chdir("testdata")
	for _, app := range applications {
		if regexp.MustCompile(*selected).MatchString(app.name) {
			t.Run(app.name, func(t *testing.T) { testApplication(t, app) })
		}
	}
}

// requireInstalled skips the test unless it can run app behind HAProxy.
func requireInstalled(t *testing.T, app application) {
	proc.SkipIfShort(t, "starts a cluster")
	for _, argv := range [][]string{{"haproxy", "-v"}, app.installed} {
		if err := exec.Command(argv[0], argv[1:]...).Run(); err != nil {
			t.Skipf("%v: %v; scripts/soak.sh apps installs it", argv, err)
		}
	}
}

// TestAsyncMode leaves out the crashes, which may lose jobs in that mode.
func TestAsyncMode(t *testing.T) {
	t.Chdir("testdata")
	app := nodeApplication("bullmq", "bull", atLeastOnce)
	requireInstalled(t, app)
	c := startCluster(t, *shards, "--cluster-consistency", "async")
	r := newRun(c, app)
	r.producer.Start()
	r.worker.Start()
	r.awaitProgress()
	if *shards > 1 {
		c.reshard(app.preset)
	}
	c.restartEach(r.awaitProgress)
	r.drain()
}

func testApplication(t *testing.T, app application) {
	requireInstalled(t, app)
	c := startCluster(t, *shards)
	if app.name == "laravel" {
		drainBacklog(newRun(c, app), c)
	} else if *shards > 1 && app.preset != "" {
		startWithoutGroup(newRun(c, app), c)
	}
	c.AwaitAll("has applied the key groups", func(n *proc.Node) bool { return n.Info("key_groups_changing") == "0" })
	c.endpoint.Must("FLUSHALL") // the next run numbers its jobs from the start
	r := newRun(c, app)
	r.producer.Start()
	if app.delivery == broadcast {
		r.worker.Start()
	}
	r.awaitProgress()
	if app.delivery == popped { // kill once with a backlog, and below with blocked workers
		c.killPrimary(r.awaitProgress)
	}
	if app.delivery != stored && app.delivery != broadcast {
		r.worker.Start()
		r.awaitProgress()
	}
	if app.delivery == popped {
		r.drain()
	}
	c.killPrimary(func() {
		r.resume()
		r.awaitProgress()
	})
	if *shards > 1 {
		c.reshard(app.preset)
		r.awaitProgress()
	}
	c.restartEach(r.awaitProgress)
	r.drain()
	t.Logf("%d jobs accepted and done, %d refused, %d worker restarts", len(r.jobs("accepted")), len(r.jobs("failed")), r.restarts)
}

// run is one application's processes.
type run struct {
	t                testing.TB
	app              application
	dir              string
	producer, worker *proc.Process
	restarts         int
}

func newRun(c *cluster, app application) *run {
	r := &run{t: c.T, app: app, dir: c.T.TempDir()}
	env := []string{"REDIS_URL=" + c.url, "RQ_REDIS_URL=" + c.url, "APP_DIR=" + r.dir, "PYTHONDONTWRITEBYTECODE=1"}
	r.producer, r.worker = proc.Prepare(c.T, app.producer...), proc.Prepare(c.T, app.worker...)
	r.producer.Env, r.worker.Env = env, env
	c.T.Cleanup(r.stopWorker)
	return r
}

// stopWorker lets the worker end its child processes. Those of Dramatiq would survive a SIGKILL of their parent.
func (r *run) stopWorker() {
	if r.worker.Running() {
		r.worker.Signal(syscall.SIGTERM)
		proc.Poll(10*time.Second, r.worker.HasEnded)
	}
	r.worker.Kill()
}

func (r *run) jobs(file string) []string {
	text, err := os.ReadFile(filepath.Join(r.dir, file))
	if !os.IsNotExist(err) {
		require.NoError(r.t, err)
	}
	return strings.Fields(string(text))
}

// await restarts a worker that exits, as a process supervisor would. The limit allows for BullMQ, which takes up to a minute to
// recover a job whose delivery was interrupted.
func (r *run) await(done func() bool) bool {
	return proc.Poll(3*proc.Patience, func() bool {
		require.True(r.t, r.producer.Running(), "the producer has exited")
		if r.worker.HasEnded() {
			r.t.Logf("the worker has exited:\n%s", proc.Tail(r.worker.Out.String(), 5))
			r.restarts++
			require.Less(r.t, r.restarts, 20)
			r.worker.Start()
		}
		return done()
	})
}

// awaitProgress waits until further jobs have been accepted, and done if the worker is running.
func (r *run) awaitProgress() {
	r.t.Helper()
	const further = 10
	accepted, done := len(r.jobs("accepted")), len(r.jobs("done"))
	require.True(r.t, r.await(func() bool {
		return len(r.jobs("accepted")) >= accepted+further && (r.worker.Ended() == nil || len(r.jobs("done")) > done)
	}), "no progress")
}

// drain pauses the producer and requires that every accepted job gets done.
func (r *run) drain() {
	r.t.Helper()
	paused := len(r.jobs("paused"))
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "pause"), nil, 0o600))
	require.True(r.t, r.await(func() bool { return len(r.jobs("paused")) > paused }), "the producer does not pause")
	if r.app.delivery == stored {
		r.worker.Start()
	}
	for left := r.unfinished(); len(left) > 0; left = r.unfinished() { // the time limit is on progress, because the backlog can be long
		progressed := r.await(func() bool { return len(r.unfinished()) < len(left) })
		require.True(r.t, progressed, "accepted jobs were lost: %v", left)
	}
}

// unfinished returns the jobs that were accepted and are not done.
func (r *run) unfinished() []string {
	done := map[string]bool{}
	for _, job := range r.jobs("done") {
		done[job] = true
	}
	return slices.DeleteFunc(r.jobs("accepted"), func(job string) bool { return done[job] })
}

func (r *run) resume() { require.NoError(r.t, os.RemoveAll(filepath.Join(r.dir, "pause"))) }
