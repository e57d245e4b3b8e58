package timeseries_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

func TestOnlyALongQueryLeavesItsShortTurn(t *testing.T) {
	for _, c := range []struct{ keys, samples, from, moves int }{{100, 10, 0, 0}, {20_000, 1, 0, 1}, {1, 300_000, 0, 1}, {1, 300_000, 299_000, 0}} {
		st, err := store.New(store.Options{Databases: 1})
		require.NoError(t, err)
		t.Cleanup(st.Close)
		var txn store.Txn
		txn.BeginAll(st, 0)
		for i := range c.keys {
			s, object := value.NewSeries(fmt.Sprint(i), series.DefaultSettings())
			s.Labels = series.Labels(series.AppendLabel(nil, "a", "b"))
			for time := range int64(c.samples) {
				require.NoError(t, s.Add(series.Sample{Time: time}, series.KeepLast, nil))
			}
			txn.SetObject([]byte(s.Key), object, store.NoExpire)
		}
		txn.End()
		q, _ := timeseries.ParseQuery(bytes.Fields(fmt.Appendf(nil, "TS.MRANGE %d + FILTER a=b", c.from)))
		moves := 0
		_, err = q.Collect(t.Context(), timeseries.Scope{
			Store: st, Admit: func([]byte) (bool, error) { return true, nil }, Reserve: func(int64) error { return nil },
			BecomeLong: func() {
				moves++
				txn.BeginAll(st, 0) // the query must hold no stripe
				txn.End()
			},
		})
		require.NoError(t, err)
		require.Equal(t, c.moves, moves, "%+v", c)
	}
}
