//go:build memory

// Package busy_test runs each background job of a node under each kind of load.
//
// In every cell of this matrix the job must finish with the right data, no request may fail, no failover may happen, and the
// anonymous memory of each node must stay within the bound in docs/reference/memory.md. By default the data and the limits are scaled down:
//
//	go test -tags memory ./integration/busy -run Matrix/bgsave/flush -busy.seed 7
//	go test -tags memory ./integration/busy -v -timeout 0 -busy.full
//
// The load full-cache has its own jobs, which are the cluster tools; see toolCell.
package busy_test

import (
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

var (
	seed = flag.Uint64("busy.seed", 1, "seed of the data and the loads")
	full = flag.Bool("busy.full", false, "use 2 GB of data and default settings, one cell at a time")
)

func TestMain(m *testing.M) { proc.Main(m) }

const mb = 1 << 20

// scale is the size of a run. Amounts are in bytes.
type scale struct {
	data       int
	directives []string
	// These two repeat the limits that are in effect.
	snapshotLimit, publishQueue int

	jobTime    time.Duration // jobs are slowed down to take about this long; 0 is full speed
	syncDelay  time.Duration // repl-diskless-sync-delay
	linkRate   int           // of the slow link, per second
	syncWrites int           // the most that a load writes during a full sync; more would get a replica of Redis disconnected too
	clients    int           // of a reconnect storm
	waitLimit  time.Duration // limit of each wait
}

var (
	reduced = scale{
		data: 32 * mb, snapshotLimit: mb, publishQueue: mb,
		directives: []string{"--snapshot-memory-limit", "1mb", "--cluster-link-sendbuf-limit", "1mb", "--cluster-node-timeout", "5000",
			"--repl-diskless-sync-delay", "0"},
		jobTime: 1500 * time.Millisecond, linkRate: 20 * mb, syncWrites: 8 * mb, clients: 300, waitLimit: 2 * proc.Patience,
	}
	fullSize = scale{
		data: 2048 * mb, snapshotLimit: 256 * mb, publishQueue: 8 * mb,
		syncDelay: 5 * time.Second, linkRate: 120 * mb, syncWrites: 60 * mb, clients: 8000, waitLimit: 10 * proc.Patience,
	}
)

// cell is one job under one load. The goroutines of the test and of the load use it in turn, except where noted.
type cell struct {
	scale
	t    *testing.T
	rand *rand.Rand

	primary, replica *node // the shard with the data
	target, third    *node // primaries without data
	owner            *node // serves the data: the primary, or the target after a migration
	migrated         bool  // the slots have moved to the target; owned by the test's goroutine

	maxMemory   int
	data        *dataset
	writeBudget int           // bytes of values that the load may still write at full size
	unconfirmed int           // bytes written since the last WAIT
	jobDelay    time.Duration // from the start of the job to its snapshot
	massExpiry  time.Time     // see scheduleExpiry

	jobDone  atomic.Bool  // any goroutine
	requests atomic.Int64 // completed by the load; any goroutine
}

func TestMatrix(t *testing.T) {
	proc.SkipIfShort(t, "starts clusters")
	s := reduced
	if *full {
		s = fullSize
	}
	for column, job := range jobs {
		for row, load := range loads {
			if !sample.Includes(row, column, len(jobs)) {
				continue
			}
			name := job.name + "/" + load.name
			t.Run(name, func(t *testing.T) {
				if !*full {
					t.Parallel()
				}
				t.Logf("-busy.seed %d", *seed)
				c := &cell{scale: s, t: t, rand: rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(name)))))}
				c.run(job, load)
			})
		}
	}
	runToolCells(t)
}

func (c *cell) run(j job, l load) {
	c.maxMemory, c.writeBudget = c.scale.data*9/8+16*mb, c.scale.data
	c.directives = slices.Concat(c.directives, j.allDirectives)
	c.formCluster(j.directives)
	c.data = newDataset(c.rand, c.scale.data)
	resumeSaves := c.suspendSaves()
	c.fill()
	if c.jobTime > 0 {
		c.primary.Must("CONFIG", "SET", "rdb-key-save-delay", strconv.Itoa(int(c.jobTime.Microseconds())/len(c.data.keys)))
	}
	history, syncs := c.primary.Info("master_replid"), c.primary.Number("sync_full")
	if j.delayed {
		c.jobDelay = c.syncDelay
	}
	if l.prepare != nil {
		l.prepare(c)
	}
	before := c.data.clone()

	began := time.Now()
	running := j.start(c)
	resumeSaves()
	var clients sync.WaitGroup
	defer clients.Wait()
	defer c.jobDone.Store(true)
	clients.Go(c.writeUnrelatedKey)
	clients.Go(func() { l.run(c) })
	running.wait()
	took, during := time.Since(began), c.requests.Load()
	c.jobDone.Store(true)
	clients.Wait()
	if c.t.Failed() {
		return
	}

	end := c.primary.Number("master_repl_offset")
	c.await("the replica has caught up", func() bool { return c.replica.Number("slave_repl_offset") >= end })
	c.t.Logf("%d keys; the job took %.1f s and overlapped %d of %d requests", len(before.keys), took.Seconds(), during, c.requests.Load())
	c.checkMemory(c.primary, c.replica, c.target, c.third)
	assert.Equal(c.t, history, c.primary.Info("master_replid"), "a failover happened")
	assert.Equal(c.t, "master", c.primary.Info("role"))
	assert.Equal(c.t, "slave", c.replica.Info("role"))
	assert.Empty(c.t, c.replica.Info("slave_diverged"))
	assert.Equal(c.t, syncs+j.fullSyncs, c.primary.Number("sync_full"), "a full sync was repeated")

	if c.migrated {
		c.followMove()
	}
	c.checkOwner()
	running.check(before)
}

// suspendSaves keeps a save point from starting a snapshot that would be mistaken for the job's.
func (c *cell) suspendSaves() (resume func()) {
	points := c.primary.MustReply("CONFIG", "GET", "save").Elems[1].Text()
	set := func(points string) {
		c.primary.Must("CONFIG", "SET", "save", points)
		c.replica.Must("CONFIG", "SET", "save", points)
	}
	set("")
	return func() { set(points) }
}

func (c *cell) checkMemory(nodes ...*node) {
	var peaks []string
	for _, n := range nodes {
		peak, bound := rss.Peak(n.Node), n.memoryBound()
		if n == c.primary || n.Number("rdb_saves")+n.Number("rdb_bgsave_in_progress") > 0 {
			bound += c.snapshotLimit
		}
		peaks = append(peaks, fmt.Sprintf("%s %d of %d MB", n.name, peak/mb, bound/mb))
		assert.LessOrEqual(c.t, peak, bound, "anonymous memory of the %s", n.name)
	}
	c.t.Log("peak anonymous memory:", strings.Join(peaks, ", "))
}

// checkOwner compares the node that serves the data with the model. It may lack as many keys as were evicted.
func (c *cell) checkOwner() {
	c.owner.Must("CONFIG", "SET", "maxmemory", "0")
	missing := c.data.compareWithNode(c.t, c.owner)
	require.LessOrEqual(c.t, len(missing), c.primary.Number("evicted_keys")+c.target.Number("evicted_keys"), "keys are missing")
	for _, i := range missing {
		c.data.keys[i].deleted = true
	}
}

// checkCopy requires that n holds exactly the current data.
func (c *cell) checkCopy(n *node) {
	require.Empty(c.t, c.data.compareWithNode(c.t, n), "keys are missing on the %s", n.name)
}

// unrelatedKey is in a slot that no job moves.
const unrelatedKey = "{unrelated-40}"

// writeUnrelatedKey is a client that has no part in the load. Its writes must all succeed.
func (c *cell) writeUnrelatedKey() {
	conn := c.primary.Dial()
	for i := 0; !c.jobDone.Load(); i++ {
		if !assert.NoError(c.t, errorOf(conn.Do("SET", unrelatedKey, strconv.Itoa(i))), "an unrelated write") {
			return
		}
		time.Sleep(10 * time.Millisecond) // the rate of this client
	}
}

// fill writes the initial data.
func (c *cell) fill() {
	w := c.newWriter()
	for i := range c.data.keys {
		w.add(c.data.create(i)...)
	}
	w.flush()
	require.False(c.t, c.t.Failed())
	c.await("the replica has the data", func() bool { return c.replica.MustReply("DBSIZE").Int == int64(len(c.data.keys)) })
	c.requests.Store(0)
}

// writer sends requests to the owner of the data in order, in pipelines, and reports each one that fails.
type writer struct {
	c     *cell
	conn  *client.Client
	batch [][]string
	bytes int
}

func (c *cell) newWriter() *writer { return &writer{c: c, conn: c.owner.Dial()} }

func (w *writer) add(argv ...string) {
	w.batch = append(w.batch, argv)
	for _, word := range argv {
		w.bytes += len(word)
	}
	if len(w.batch) == 500 || w.bytes > mb/2 {
		w.flush()
	}
}

func (w *writer) flush() {
	c := w.c
	for len(w.batch) > 0 && !c.t.Failed() {
		replies, err := w.conn.Pipeline(w.batch)
		assert.NoError(c.t, err)
		var moved [][]string
		for i, r := range replies {
			if err := r.Err(); err != nil && c.owner != c.target && isMoved(r) {
				moved = append(moved, w.batch[i])
			} else if err != nil {
				assert.Fail(c.t, "a request failed", "%s: %v", fmt.Sprint(w.batch[i][:min(2, len(w.batch[i]))]), err)
				break
			}
		}
		c.requests.Add(int64(len(w.batch) - len(moved)))
		w.batch = moved
		if len(moved) > 0 {
			c.followMove()
			w.conn = c.owner.Dial()
		}
	}
	// Like any client that outruns a replica, this one must wait for it at times, or the output limit disconnects the replica.
	c.unconfirmed += w.bytes
	if c.unconfirmed > c.syncWrites/4 && c.owner == c.primary && !c.t.Failed() {
		c.unconfirmed = 0
		assert.NoError(c.t, errorOf(w.conn.Do("WAIT", "1", "0")))
	}
	w.batch, w.bytes = nil, 0
}

// followMove makes the target the owner, once it knows that it is.
func (c *cell) followMove() {
	conn := c.target.Dial()
	assert.Eventually(c.t, func() bool { return errorOf(conn.Do("EXISTS", c.data.name(0))) == nil }, c.waitLimit, time.Millisecond)
	c.owner = c.target
}
