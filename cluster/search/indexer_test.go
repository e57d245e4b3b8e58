package search

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/hash"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// rig is a standalone Service whose commands run in place. It scans in the background only after Start.
type rig struct {
	*Service
	t           *testing.T
	disp        *dispatch.Dispatcher
	client      *dispatch.Local
	full        atomic.Bool
	limit       atomic.Int64 // maxmemory, which counts only the indexes
	policy      store.Policy // immutable after Start
	graphs      string
	graphErrors atomic.Int64
	working     atomic.Int64 // the budget of working memory
	dataRoom    atomic.Int64
	evicts      atomic.Bool
}

func newRig(t *testing.T) *rig { return newRigOf(t, store.Options{NoSlots: true}) }

func newRigOf(t *testing.T, options store.Options) *rig {
	keys, err := store.New(options)
	require.NoError(t, err)
	r, limits := &rig{t: t, policy: store.NoEviction, graphs: filepath.Join(t.TempDir(), "graphs")}, value.DefaultLimits()
	r.working.Store(minQueryBytes)
	var running sync.WaitGroup
	r.Service = New(Deps{
		Store: keys, Spawn: running.Go, OutOfMemory: r.full.Load, Partial: func() bool { return false }, Writes: func() Writes { return r.disp },
		WorkingRoom: func() int64 { return r.working.Load() - r.QueryBytes() },
		Defaults:    func() Defaults { return Defaults{} },
		DataRoom:    r.dataRoom.Load, Evicts: r.evicts.Load,
		Loading: func() bool { return false }, MaxMemory: r.limit.Load, Commit: func(context.Context) error { return nil },
		Room: func() int64 { return r.limit.Load() - r.Bytes() }, Eviction: func() store.EvictionScope { return store.EvictionScope{Policy: r.policy} },
		GraphDir: func() (string, bool) { return r.graphs, true }, GraphFailed: func(error) { r.graphErrors.Add(1) },
	})
	t.Cleanup(func() { r.Close(); running.Wait() })
	table, err := command.New(nil, Commands(r.Service), hash.Commands(hash.Options{Limits: func() *value.Limits { return &limits }}))
	require.NoError(t, err)
	r.disp = dispatch.New(dispatch.Options{Table: table, Store: keys, ACL: acl.NewList()})
	r.client = r.disp.NewLocal(1, 0)
	return r
}

func (r *rig) want(request, reply string) {
	r.t.Helper()
	require.Contains(r.t, string(r.client.Do(bytes.Fields([]byte(request)), time.Now().UnixMilli())), reply, request)
}

// create makes an index of the field t, for the keys that begin with its name.
func (r *rig) create(name string) *index {
	r.want(fmt.Sprintf("FT.CREATE %s PREFIX 1 %[1]s SKIPINITIALSCAN SCHEMA t TEXT", name), "OK")
	return r.index(name)
}

func (r *rig) fill(prefix string, n int) {
	for i := range n {
		r.want(fmt.Sprint("HSET ", prefix, i, " t oak n 1 m x"), ":3")
	}
}

func (r *rig) await(holds func() bool) { require.Eventually(r.t, holds, time.Minute, time.Millisecond) }

func (r *rig) stopWorker(x *index) (resume func()) {
	ctx, resume := context.WithCancel(r.t.Context())
	stopped := make(chan struct{})
	x.queue.push(task{run: func() {
		close(stopped)
		<-ctx.Done()
	}})
	<-stopped
	return resume
}

func TestFullQueueDelaysOnlyItsWriters(t *testing.T) {
	r := newRig(t)
	resume := r.stopWorker(r.create("a"))
	r.create("b")
	r.fill("a", 5000) // a client that cannot wait
	b := r.indexer.throttle.current
	require.True(t, b.Covers(0, []byte("a1")))
	require.False(t, b.Covers(0, []byte("b1")) || b.Covers(1, []byte("a1")))
	r.await(func() bool { return r.disp.Delays(0, true) })
	require.False(t, r.disp.Delays(0, false))
	r.fill("b", 3)
	r.want("FT.SEARCH b oak LIMIT 0 0", ":3\r")

	resume()
	r.disp.AwaitBacklog(nil)
	require.False(t, r.disp.Delays(0, true))
	r.want("FT.SEARCH a oak LIMIT 0 0", ":5000\r")
}

func TestDropFreesMemoryAndWritersAtOnce(t *testing.T) {
	r := newRig(t)
	r.stopWorker(r.create("a"))
	r.fill("a", 5000)
	require.Positive(t, r.Bytes())
	r.want("FT.DROPINDEX a", "OK")
	require.Zero(t, r.Bytes())
	require.Empty(t, r.indexer.throttle.current)
}

func TestRepeatedWritesOfATransactionQueueOneCopy(t *testing.T) {
	r := newRig(t)
	r.stopWorker(r.create("a"))
	r.want("HSET a t "+strings.Repeat("x", 1000), ":1")
	one := r.indexer.memory.queued.Load()
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	for range 100 {
		txn.Copy([]byte("a"), []byte("a2"), 0)
	}
	txn.End()
	require.InDelta(t, 2*one, r.indexer.memory.queued.Load(), 100)
}

func TestAlteredIndexKeepsAnswering(t *testing.T) {
	r := newRig(t)
	old := r.create("a")
	r.fill("a", 2000)
	r.want("FT.ALTER a SCHEMA ADD n NUMERIC", "OK")
	r.want("FT.ALTER a SCHEMA ADD m TAG", "OK")
	r.fill("a-later", 1)
	r.want("FT.SEARCH a oak RETURN 1 n", ":2001\r")
	r.want("FT.INFO a", "num_docs\r\n:2001\r")
	r.want("FT.SEARCH a @m:{x}", "-LOADING")
	r.want("FT.SEARCH a oak SORTBY n", "-LOADING")
	r.Start()
	r.await(func() bool { return r.building() == 0 })
	r.want("FT.SEARCH a @m:{x} SORTBY n", ":2001\r")
	require.True(t, old.isRetired())
}

func TestAlterGivesUpThePredecessorAtMaxmemory(t *testing.T) {
	r := newRig(t)
	old := r.create("a")
	r.fill("a", 2000)
	r.want("FT.ALTER a SCHEMA ADD m TAG", "OK")
	r.full.Store(true)
	r.Start()
	r.await(r.indexer.stalled.Load)
	require.True(t, old.isRetired())
	r.want("FT.SEARCH a oak", "-OOM")
}

func TestMayUse(t *testing.T) {
	for args, want := range map[string]bool{
		"a-b": false, "@a-bc:x": false, "* RETURN 2 t a-b": false,
		`@a\-b:x`: true, `@t|a\-b:x`: true, "* RETURN 1 t SORTBY a-b": true, "* APPLY upper(@a-b) AS u": true,
	} {
		q := question{args: bytes.Fields([]byte("a-b " + args))}
		require.Equal(t, want, q.mayUse(ft.Field{Name: "a-b", Path: "a-b"}), args)
	}
}

func TestDeletionReleasesTheStripes(t *testing.T) {
	r := newRig(t)
	d := deletion{s: r.Service, def: r.create("a").def}
	r.fill("a", 4*deleteStep)
	steps := 0
	d.Prepare(nil, func() bool {
		steps++
		if steps == 2 { // the last document becomes a string
			var txn store.Txn
			txn.BeginAll(r.deps.Store, 0)
			defer txn.End()
			require.EqualValues(t, 3*deleteStep, r.deps.Store.DBSize(0))
			txn.SetString([]byte("a99"), nil, store.NoExpire)
		}
		return false
	})
	require.True(t, d.complete)
	require.EqualValues(t, 1, r.deps.Store.DBSize(0))
}

func TestQueuedRemovalsCountAsFreed(t *testing.T) {
	r := newRig(t)
	x := r.create("a")
	r.fill("a", 1000)
	require.NoError(t, x.queue.drain(t.Context()))
	r.await(func() bool { return r.indexer.memory.queued.Load() == 0 })
	r.stopWorker(x)
	before := r.Bytes()
	for i := range 500 {
		r.want(fmt.Sprint("HDEL a", i, " t n m"), ":3")
	}
	require.Less(t, r.Bytes(), before*6/10)
}

func TestShortQueryPassesLongOnes(t *testing.T) {
	one := turns{make(chan struct{}, 1), make(chan struct{}, 1)}
	sc := ft.Scope{Load: func([]byte, func(ft.Source)) {}}
	require.NoError(t, one.run(sc, func(long ft.Scope) error {
		for range longQueryLoads {
			long.Load(nil, nil)
		}
		require.Empty(t, one.short)
		require.Len(t, one.long, 1)
		return nil
	}))
	require.Empty(t, one.long)
}

func TestQueuedDeletionsPrecedeCompaction(t *testing.T) {
	r := newRig(t)
	x := r.create("a")
	r.fill("a", 4200) // more than one segment
	resume := r.stopWorker(x)
	reclaimable := make(chan int64, 1)
	x.queue.push(task{run: func() {
		for x.Maintain() {
			continue
		}
		x.sinceCompaction = 0
	}})
	for i := range 1200 {
		r.want(fmt.Sprint("HDEL a", i, " t n m"), ":3")
	}
	x.queue.push(task{run: func() {
		used, dead := x.Memory()
		reclaimable <- 100 * dead / used
	}})
	resume()
	require.Greater(t, <-reclaimable, int64(12), "percent of the index")
}

// A scan that waits for a script's stripe keeps the stripes before it, and so delays writes to unrelated keys.
func TestStartWithoutIndexesLocksNoStripe(t *testing.T) {
	r := newRig(t)
	stale := filepath.Join(r.graphs, strings.Repeat("0", 32))
	require.NoError(t, os.Mkdir(r.graphs, 0o700))
	require.NoError(t, os.WriteFile(stale, nil, 0o600))
	var script store.Txn
	script.BeginStripe(r.deps.Store, 0, 1)
	defer script.End()
	r.Start()
	r.await(func() bool { // the scan wakes the graph cache after its first pass
		_, err := os.Stat(stale)
		return os.IsNotExist(err)
	})
}
