package search

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/store"
)

func (r *rig) index(name string) *index {
	return r.indexer.current.Load().byDigest[r.catalog().Find(name).Digest]
}

func TestLoadReservesTheMemoryOfItsIndexes(t *testing.T) {
	r := newRig(t)
	r.limit.Store(1 << 30)
	r.fill("a", 10000)
	r.fill("other", 3000)
	r.want("FT.CREATE a PREFIX 1 a SCHEMA t TEXT n NUMERIC", "OK")
	r.Reserve()
	reserved := r.Bytes()

	r.limit.Store(reserved) // writes take all the rest
	r.full.Store(true)
	r.Start()
	r.await(func() bool { return r.building() == 0 || r.indexer.stalled.Load() })
	r.want("FT.SEARCH a oak LIMIT 0 0", ":10000\r")
	r.await(func() bool { return r.index("a").queue.reserved() == 0 })
	require.InEpsilon(t, r.Bytes(), reserved, 0.25)
}

func TestWritesDuringABuildReplaceStagedDocuments(t *testing.T) {
	r := newRig(t)
	r.want("FT.CREATE a PREFIX 1 a SCHEMA t TEXT", "OK")
	x := r.index("a")
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	r.indexer.observe(&txn)
	x.following.Store(true)
	txn.End()
	r.fill("a", 2000)
	for i := range 1000 {
		r.want(fmt.Sprint("HDEL a", i, " t n m"), ":3")
		r.want(fmt.Sprint("HSET a", 500+i, " t elm"), ":")
	}
	r.indexer.markBuilt(x)
	require.NoError(t, x.queue.drain(t.Context()))
	r.want("FT.SEARCH a oak LIMIT 0 0", ":500\r")
	r.want("FT.SEARCH a * LIMIT 0 0", ":1000\r")
}

func TestOnlyDocumentsCountInASlotMove(t *testing.T) {
	r := newRig(t)
	x := r.create("a")
	r.fill("a", 100)
	r.fill("other", 900)
	r.await(func() bool {
		return x.queue.average.Load()*100 > r.IndexBytes()*9/10 && r.indexer.memory.queued.Load() == 0
	})
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	defer txn.End()
	document, _ := txn.Lookup([]byte("a1"), store.NoTouch)
	other, _ := txn.Lookup([]byte("other1"), store.NoTouch)
	require.InEpsilon(t, r.IndexBytes()/100, r.DocumentBytes(0, document), 0.1)
	require.Zero(t, r.DocumentBytes(0, other)+r.DocumentBytes(1, document))
}

const createGraph = "FT.CREATE v SCHEMA v VECTOR HNSW 10 M 4 EF_CONSTRUCTION 8 TYPE UINT8 DIM 8 DISTANCE_METRIC L2"

func (r *rig) fillVectors(first, n int) {
	for i := first; i < first+n; i++ {
		vector := binary.LittleEndian.AppendUint64(nil, rand.New(rand.NewPCG(uint64(i), 0)).Uint64())
		r.client.Do([][]byte{[]byte("HSET"), fmt.Append(nil, i), []byte("v"), vector}, time.Now().UnixMilli())
	}
}

func TestProgressAndReadinessIncludeTheGraph(t *testing.T) {
	r := newRig(t)
	r.fillVectors(0, 1500)
	r.want(createGraph, "OK")
	x := r.index("v")
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	require.NoError(t, r.indexer.buildNow(t.Context(), &txn, x, true)) // nothing is linked before Start
	txn.End()
	r.want("FT.INFO v", "indexing\r\n:1\r")
	require.Contains(t, r.NotReady(true), "rebuilding")
	require.Contains(t, r.NotReady(false), "rebuilding")
	r.Start()
	r.await(func() bool { return x.complete.Load() && x.Linked() == 1 })
	r.want("FT.INFO v", "indexing\r\n:0\r")
	require.Empty(t, r.NotReady(true)+r.NotReady(false))

	// The worker links no vector during a task, so this is a bulk load that it cannot keep up with.
	bulk := make(chan []any)
	x.queue.push(task{run: func() {
		for i := range 1100 {
			txn.BeginAll(r.deps.Store, 0)
			e, _ := txn.Lookup([]byte("0"), store.NoTouch)
			var doc ft.Document
			x.def.Extract(&doc, fmt.Append(nil, "copy", i), 0, sourceOf(e, 0))
			txn.End()
			x.Put(&doc)
		}
		bulk <- []any{r.NotReady(true), r.NotReady(false), r.building(), r.indexer.progress(x) < 1}
	}})
	require.Equal(t, []any{"", "", int64(0), true}, <-bulk, "only FT.INFO reports the backlog")
	r.await(func() bool { return r.indexer.progress(x) == 1 })
}

func TestGraphCacheIsDisposable(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "graphs")
	start := func() (r *rig, x *index, path string) {
		r = newRig(t)
		r.graphs = dir
		r.fillVectors(0, 1500)
		r.want(createGraph, "OK")
		x = r.index("v")
		r.Start()
		r.await(func() bool { return x.isBuilt() && x.Info(ft.Scope{}).Unlinked == 0 })
		path = filepath.Join(dir, x.def.Digest)
		r.await(func() bool { _, err := os.Stat(path); return err == nil })
		return r, x, path
	}
	r, _, path := start()
	r.Close()
	first, err := os.Stat(path)
	require.NoError(t, err)

	r, x, _ := start()
	due := make(chan bool)
	x.queue.push(task{run: func() { due <- x.Unsaved() }})
	require.False(t, <-due)
	r.Close()
	second, err := os.Stat(path)
	require.NoError(t, err)
	require.True(t, os.SameFile(first, second), "the graph was linked and saved again")

	require.NoError(t, os.Truncate(path, first.Size()/2))
	require.NoError(t, os.WriteFile(filepath.Join(dir, strings.Repeat("0", 32)+".temp"), nil, 0o600))
	r, _, _ = start()
	r.await(func() bool { return r.graphErrors.Load() == 1 })
	r.want("FT.DROPINDEX v", "OK")
	r.await(func() bool { _, err := os.Stat(dir); return os.IsNotExist(err) })
}

func TestNewDefinitionReservesOnlyFreeMemory(t *testing.T) {
	for _, c := range []struct {
		policy   store.Policy
		limit    int64
		reserves bool
	}{{store.NoEviction, 1 << 30, true}, {store.NoEviction, 1 << 10, false}, {store.VolatileLRU, 1 << 30, false}, {store.AllKeysLRU, 1 << 30, false}} {
		r := newRig(t)
		r.policy = c.policy
		r.limit.Store(c.limit)
		r.fill("a", 2000)
		r.indexer.started.Store(true)
		r.want("FT.CREATE a SCHEMA t TEXT", "OK")
		r.Reserve()
		require.Equal(t, c.reserves, r.index("a").queue.reserved() > 0, "%+v", c)
	}
}

func TestUpdatesDuringABuildUseItsReservation(t *testing.T) {
	r := newRig(t)
	r.limit.Store(1 << 30)
	r.fill("a", 2000)
	r.want("FT.CREATE a SCHEMA t TEXT", "OK")
	x := r.index("a")
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	r.indexer.observe(&txn)
	x.following.Store(true)
	txn.End()
	r.Reserve()
	reserved := x.queue.reserved()
	require.Positive(t, reserved)

	r.fill("new", 500)
	for i := range 1000 {
		r.want(fmt.Sprint("HSET a", i, " t elm"), ":0")
	}
	r.indexer.settle(t.Context(), []*index{x})
	r.await(func() bool { return x.queue.reserved() == reserved/2 })
}
