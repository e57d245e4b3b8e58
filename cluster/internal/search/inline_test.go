package search

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// searchInline returns "" if the query has to leave the event loop. The caller holds the stripe of one key.
func (r *rig) searchInline(request, heldKey string) string {
	var held store.Txn
	held.Begin(r.deps.Store, time.Now().UnixMilli(), r.deps.Store.Slot([]byte(heldKey)))
	defer held.End()
	c := &call{s: r.Service, args: bytes.Fields([]byte(request))[1:], out: resp.NewWriter(nil, resp.RESP2)}
	answered := c.searchInline(&held)
	require.Equal(r.t, answered, c.out.Len() > 0)
	return string(c.out.Bytes())
}

func TestOnlySmallSearchesThatNeedNoWaitRunInline(t *testing.T) {
	r := newRig(t)
	r.want("FT.CREATE i SKIPINITIALSCAN SCHEMA g TAG v VECTOR FLAT 6 TYPE UINT8 DIM 4 DISTANCE_METRIC L2", "OK")
	for i := range 1000 {
		r.want(fmt.Sprintf("HSET k%d g %s v %04d", i, []string{"few", "many"}[min(i/20, 1)], i), ":2")
	}
	knn := func(tag string) string {
		return "FT.SEARCH i @g:{" + tag + "}=>[KNN$k@v$q] PARAMS 4 k 3 q 0007 DIALECT 2"
	}
	// agrees repeats the attempt, because a busy machine can exceed maxInlineTime, and the worker may hold the index.
	agrees := func() {
		want := string(r.client.Do(bytes.Fields([]byte(knn("few"))), time.Now().UnixMilli()))
		require.Contains(t, want, "k7\r\n")
		r.await(func() bool { return r.searchInline(knn("few"), "k6") == want })
	}
	agrees()
	require.Empty(t, r.searchInline(knn("many"), "k6"))
	require.Empty(t, r.searchInline("FT.SEARCH i @g:{few}", "k6"))

	var other store.Txn
	other.Begin(r.deps.Store, 0, r.deps.Store.Slot([]byte("k7")))
	require.Empty(t, r.searchInline(knn("few"), "k6"), "a document is locked")
	other.End()

	resume := r.stopWorker(r.index("i"))
	r.want("HSET new g few v 0007", ":2")
	require.Empty(t, r.searchInline(knn("few"), "k6"), "the index lacks a write")
	resume()
	agrees()

	r.want("HSET k7 text "+strings.Repeat("x", maxInlineDocumentBytes), ":1")
	r.await(r.index("i").queue.idle)
	require.Empty(t, r.searchInline(knn("few")+" NOCONTENT", "k6"), "a document is large")
	require.NotZero(t, r.index("i").largeDocumentMs.Load())
}

func TestQueryThatIsSlowToParseLeavesTheLoop(t *testing.T) {
	vector := strings.Repeat("x", 6<<10)
	for filter, want := range map[string]bool{"@g:{$p}": true, strings.Repeat("word|", 300) + "a": false, strings.Repeat("$p|", 20) + "a": false} {
		args := bytes.Fields([]byte("i (" + filter + ")=>[KNN$k@v$q] PARAMS 2 q " + vector))
		require.Equal(t, want, mayParseInline(args), filter)
	}
}

func TestLabelQueryOutsideTheLoopWaitsForALockedStripe(t *testing.T) {
	r, key := newRig(t), []byte("sensor")
	s, object := value.NewSeries(string(key), series.DefaultSettings())
	s.Labels = series.Labels(series.AppendLabel(nil, "a", "b"))
	locked := make(chan struct{})
	go func() {
		var other store.Txn
		other.BeginKey(r.deps.Store, 0, key)
		defer other.End()
		other.SetObject(key, object, store.NoExpire)
		close(locked)
		time.Sleep(20 * time.Millisecond) // a query that skipped the stripe would usually have ended by then
	}()
	<-locked

	q, _ := timeseries.ParseQuery(bytes.Fields([]byte("TS.QUERYINDEX a=b")))
	result, err := q.Collect(t.Context(), timeseries.Scope{
		Store: r.deps.Store, Admit: func([]byte) (bool, error) { return true, nil }, Reserve: func(int64) error { return nil },
	})
	require.NoError(t, err)
	require.Contains(t, string(result), "sensor")
}
