package search

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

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

func TestQueriesLeaveALoopWhoseRoundIsLong(t *testing.T) {
	r := newRig(t)
	attempted := func(roundMs int64) bool {
		var held store.Txn
		held.Begin(r.deps.Store, time.Now().UnixMilli()-roundMs)
		defer held.End()
		c := &call{s: r.Service, argv: [][]byte{nil}, out: resp.NewWriter(nil, resp.RESP2)}
		return c.runInline(&command.Ctx{Txn: &held}, func(*call, *store.Txn) bool { return true }, 0)
	}
	r.await(func() bool { return attempted(0) })
	require.False(t, attempted(maxInlineRoundMs))
}
