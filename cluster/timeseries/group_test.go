package timeseries_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// fleet returns a store with series that have the label a=b, and the label dc with one of three values.
func fleet(t *testing.T, size int, samples func(i int) []series.Sample) *store.Store {
	st, err := store.New(store.Options{Databases: 1})
	require.NoError(t, err)
	t.Cleanup(st.Close)
	var txn store.Txn
	txn.BeginAll(st, 0)
	defer txn.End()
	for i := range size {
		s, object := value.NewSeries(strconv.Itoa(i), series.DefaultSettings())
		s.Labels = series.Labels(series.AppendLabel(series.AppendLabel(nil, "a", "b"), "dc", strconv.Itoa(i%3)))
		for _, x := range samples(i) {
			require.NoError(t, s.Add(x, series.Block, nil))
		}
		txn.SetObject([]byte(s.Key), object, store.NoExpire)
	}
	return st
}

// ask runs a query on shards that divide the slots, each of which folds or not. It returns the reply and the largest reservation.
func ask(t *testing.T, st *store.Store, line string, folds ...bool) (reply string, peak int64) {
	q, refusal := timeseries.ParseQuery(bytes.Fields([]byte(line)))
	require.Empty(t, refusal)
	var held int64
	reserve := func(n int64) error {
		held += n
		peak = max(peak, held)
		return nil
	}
	var results [][]byte
	for i, fold := range folds {
		slots := slot.SetOf(slot.Range{First: slot.Slot(i * slot.Count / len(folds)), Last: slot.Slot((i+1)*slot.Count/len(folds) - 1)})
		admit := func([]byte) (bool, error) { return true, nil }
		result, err := q.Collect(t.Context(), timeseries.Scope{Store: st, Slots: &slots, Fold: fold, Admit: admit, Reserve: reserve})
		require.NoError(t, err)
		results = append(results, result)
	}
	w := resp.NewWriter(nil, resp.RESP2)
	require.NoError(t, q.Write(w, results, reserve))
	return string(w.Bytes()), peak
}

// The values are small integers, so that their sums do not depend on the order.
func TestFoldedGroupsEqualUnfoldedOnes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	st := fleet(t, 90, func(int) (samples []series.Sample) {
		for time, step := r.Int64N(30), 1+r.Int64N(3); time < 60 && r.IntN(40) > 0; time += 1 + r.Int64N(step) {
			samples = append(samples, series.Sample{Time: time, Value: []float64{float64(r.IntN(19) - 9), 4, math.NaN()}[r.IntN(3)]})
		}
		return samples
	})
	for reducer := range strings.FieldsSeq("min max sum avg count range std.p std.s var.p var.s countnan countall") {
		for _, query := range []string{"TS.MRANGE - +", "TS.MREVRANGE 5 50", "TS.MREVRANGE - + COUNT 7", "TS.MRANGE - + AGGREGATION max 4 EMPTY"} {
			line := fmt.Sprintf("%s WITHLABELS FILTER a=b GROUPBY dc REDUCE %s", query, reducer)
			want, _ := ask(t, st, line, false)
			for _, folds := range [][]bool{{true}, {true, false, true}} {
				got, _ := ask(t, st, line, folds...)
				require.Equal(t, want, got, "%s %v", line, folds)
			}
		}
	}
}

func TestMemoryOfAGroupFollowsItsResult(t *testing.T) {
	const hosts, minutes, line = 600, 500, "TS.MRANGE - + FILTER a=b GROUPBY dc REDUCE avg"
	peaks := func(offset func(host int) int) (folded, unfolded int64) {
		st := fleet(t, hosts, func(host int) (samples []series.Sample) {
			for minute := range minutes {
				samples = append(samples, series.Sample{Time: int64(60_000*minute + offset(host))})
			}
			return samples
		})
		_, folded = ask(t, st, line, true)
		_, unfolded = ask(t, st, line, false)
		return folded, unfolded
	}
	folded, unfolded := peaks(func(int) int { return 0 })
	require.Less(t, folded, unfolded/10)
	folded, unfolded = peaks(func(host int) int { return host })
	require.LessOrEqual(t, folded, unfolded, "series without common times must not take more")
}

// collectGroups returns the result of one shard for the three groups of a fleet.
func collectGroups(t *testing.T, st *store.Store, fold bool) []byte {
	q, _ := timeseries.ParseQuery(bytes.Fields([]byte("TS.MRANGE - + FILTER a=b GROUPBY dc REDUCE sum")))
	admit := func([]byte) (bool, error) { return true, nil }
	result, err := q.Collect(t.Context(), timeseries.Scope{Store: st, Fold: fold, Admit: admit, Reserve: func(int64) error { return nil }})
	require.NoError(t, err)
	return result
}

func evenSamples(count int) (samples []series.Sample) {
	for i := range count {
		samples = append(samples, series.Sample{Time: int64(2 * i)})
	}
	return samples
}

func TestSmallGroupsTakeNoMoreThanTheirRows(t *testing.T) {
	const recordOverhead = 100
	for members := 1; members <= 4; members++ {
		st := fleet(t, 3*members, func(int) []series.Sample { return evenSamples(1000) })
		require.LessOrEqual(t, len(collectGroups(t, st, true)), len(collectGroups(t, st, false))+recordOverhead, members)
	}
}

func TestShortSeriesDoNotMoveManyCells(t *testing.T) {
	const long, short, rows = 30, 600, 1000
	st := fleet(t, long+short, func(i int) []series.Sample {
		if i < long {
			return evenSamples(rows)
		}
		return append(evenSamples(9), series.Sample{Time: int64(2*i + 1)}) // one time of its own
	})
	// Only the short series that the shard reads before the first two long ones of their group may add a cell.
	result, cells := collectGroups(t, st, true), 0
	for len(result) > 0 {
		var parts [3][]byte
		for i := range parts {
			size := binary.LittleEndian.Uint32(result)
			parts[i], result = result[4:4+size], result[4+size:]
		}
		if string(parts[1]) == "\x00" {
			cells += len(parts[2]) / 32
		}
	}
	require.InDelta(t, 3*rows, cells, short/2)
}

func TestExcludeEmpty(t *testing.T) {
	st := fleet(t, 2, func(i int) []series.Sample { return []series.Sample{{Time: int64(i), Value: math.NaN()}} })
	reply, _ := ask(t, st, "TS.MRANGE 1 + SELECTED_LABELS a EXCLUDEEMPTY FILTER a=b", false)
	require.Equal(t, "*1 *3 $1 1 *1 *2 $1 a $1 b *1 *2 :1 +NaN", strings.Join(strings.Fields(reply), " "))
}

func TestSeriesOnBothSidesOfAMigrationCountsOnce(t *testing.T) {
	st := fleet(t, 9, func(int) []series.Sample { return []series.Sample{{Time: 1, Value: 1}} })
	q, _ := timeseries.ParseQuery(bytes.Fields([]byte("TS.MRANGE - + FILTER a=b GROUPBY a REDUCE sum")))
	reserve := func(int64) error { return nil }
	admit := func([]byte) (bool, error) { return true, nil }
	side, err := q.Collect(t.Context(), timeseries.Scope{Store: st, Open: true, Fold: true, Admit: admit, Reserve: reserve})
	require.NoError(t, err)
	w := resp.NewWriter(nil, resp.RESP2)
	require.NoError(t, q.Write(w, [][]byte{side, side}, reserve))
	require.Contains(t, string(w.Bytes()), ":1\r\n+9\r\n")
}
