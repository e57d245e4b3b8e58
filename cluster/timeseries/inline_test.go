package timeseries_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
)

// askInline returns "" if the query has to leave the event loop.
func askInline(t *testing.T, held *store.Txn, line string) string {
	q, refusal := timeseries.ParseQuery(bytes.Fields([]byte(line)))
	require.Empty(t, refusal)
	w := resp.NewWriter(nil, resp.RESP2)
	scope := timeseries.Scope{Store: held.Store(), Txn: held, Fold: true, Admit: func([]byte) (bool, error) { return true, nil }}
	answered := q.RunInline(scope, func(result []byte) bool { return q.Write(w, [][]byte{result}, func(int64) error { return nil }) == nil })
	require.Equal(t, answered, w.Len() > 0, line)
	require.Equal(t, store.ViewPrimary, held.View())
	return string(w.Bytes())
}

func ramp(n int) func(int) []series.Sample {
	return func(i int) (samples []series.Sample) {
		for at := range int64(n) {
			samples = append(samples, series.Sample{Time: at, Value: float64(i)})
		}
		return samples
	}
}

func numbered(prefix, separator string, n int) string {
	words := make([]string, n)
	for i := range words {
		words[i] = fmt.Sprint(prefix, i)
	}
	return strings.Join(words, separator)
}

func TestOnlySmallQueriesRunInline(t *testing.T) {
	for _, c := range []struct {
		keys, samples int
		line          string
		inline        bool
	}{
		{60, 10, "TS.MGET WITHLABELS FILTER a=b dc!=1", true},
		{60, 10, "TS.QUERYINDEX dc=(0,2)", true},
		{60, 10, "TS.MREVRANGE - + FILTER a=b", true},
		{60, 10, "TS.MRANGE - + AGGREGATION avg 3 FILTER a=b GROUPBY dc REDUCE sum", true},
		{60, 10, "TS.MGET FILTER a=absent", true},
		{1, 100_000, "TS.MGET FILTER a=b", true},
		{1, 100_000, "TS.MRANGE 99990 + FILTER a=b", true},
		{1, 100_000, "TS.MRANGE - + AGGREGATION sum 100000 FILTER a=b", false},
		{1, 10_000, "TS.MRANGE - + FILTER a=b", false},
		{1, 10, "TS.MRANGE - + AGGREGATION sum 1 EMPTY FILTER a=b", false},
		{900, 1, "TS.MGET FILTER a=b", false},
		{900, 1, "TS.MGET FILTER a=b dc=", false},
		{60, 1, "TS.MGET SELECTED_LABELS " + numbered("l", " ", 50) + " FILTER a=b", false},
		{60, 1, "TS.MGET FILTER a=b " + numbered("l!=", " ", 1000), false},
		{1, 1, "TS.MGET FILTER dc=(" + numbered("", ",", 1000) + ")", false},
	} {
		st, want := fleet(t, c.keys, ramp(c.samples)), ""
		if c.inline {
			want, _ = ask(t, st, c.line, true)
		}
		var held store.Txn
		for _, begin := range []func(){func() { held.Begin(st, 0, st.Slot([]byte("0"))) }, func() { held.BeginAll(st, 0) }} {
			begin()
			require.Equal(t, want, askInline(t, &held, c.line), "%.80s", c.line)
			held.End()
		}
	}
}

func TestInlineQueryNeitherWaitsForAStripeNorSkipsIt(t *testing.T) {
	const line = "TS.MGET FILTER a=b"
	st := fleet(t, 20, ramp(1))
	var held, other store.Txn
	other.Begin(st, 0, st.Slot([]byte("7")))
	held.Begin(st, 0, st.Slot([]byte("7"))+1)
	require.Empty(t, askInline(t, &held, line))
	other.End()
	require.NotEmpty(t, askInline(t, &held, line))
	held.End()
}
