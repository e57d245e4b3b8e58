package search

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// page returns the keys of a reply whose rows begin with one, and the id of its cursor.
func (r *rig) page(request string) (keys []string, id int64) {
	raw := r.client.Do(bytes.Fields([]byte(request)), time.Now().UnixMilli())
	reply, err := resp.NewReader(bytes.NewReader(raw), resp.ReadLimits{}).ReadValue()
	require.NoError(r.t, err)
	require.NoError(r.t, reply.Err())
	for _, row := range reply.Elems[0].Elems[1:] {
		keys = append(keys, row.Elems[1].Text())
	}
	return keys, reply.Elems[1].Int
}

func TestCursorReadsMoreThanFitsInMemory(t *testing.T) {
	r := newRig(t)
	r.limit.Store(minQueryBytes)
	r.create("a")
	var want []string
	for i := range 1500 {
		want = append(want, fmt.Sprintf("a%04d", i))
		r.want(fmt.Sprint("HSET ", want[i], " t oak n ", 9999-i, " pad ", strings.Repeat("x", 4000)), ":3")
	}
	for _, options := range []string{"WITHCURSOR COUNT 7", "WITHCURSOR COUNT 100000", "SORTBY 2 @n DESC WITHCURSOR"} {
		keys, id := r.page("FT.AGGREGATE a * LOAD 3 @__key @n @pad " + options)
		for id != 0 {
			require.Positive(t, r.QueryBytes())
			require.Less(t, r.QueryBytes(), int64(minQueryBytes/2))
			var more []string
			more, id = r.page(fmt.Sprint("FT.CURSOR READ a ", id))
			keys = append(keys, more...)
		}
		require.True(t, slices.Equal(want, keys), "%s: %d rows", options, len(keys))
		require.Zero(t, r.QueryBytes())
	}
}

func TestCursorSurvivesAFailedReadAndAnAddedField(t *testing.T) {
	r := newRig(t)
	r.create("a")
	r.fill("a", 9)
	_, id := r.page("FT.AGGREGATE a * LOAD 1 @__key WITHCURSOR COUNT 2")
	read := fmt.Sprint("FT.CURSOR READ a ", id)
	keys, _ := r.page(read + " COUNT 1") // the last row that it had fetched
	require.Equal(t, []string{"a2"}, keys)

	r.page(read)
	resume := r.stopWorker(r.index("a"))
	r.want("HSET a0 t elm", ":0")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, (<-r.start(ctx, read, (*call).cursor)).Err())
	resume()
	r.want("FT.ALTER a SCHEMA ADD n NUMERIC", "OK")
	keys, _ = r.page(read + " COUNT 2")
	require.Equal(t, []string{"a4", "a5"}, keys)

	r.want("FT.DROPINDEX a", "OK")
	r.want("FT.CREATE a SCHEMA m TAG", "OK")
	r.want(read, string(errCursorRedefined))
	r.want(read, string(errNoCursor))
	require.Zero(t, r.QueryBytes())
}

func TestSortedCursorOpensWithLittleWorkingMemory(t *testing.T) {
	r := newRig(t)
	r.create("a")
	r.fill("a", 5000)
	r.working.Store(32 << 10)
	keys, id := r.page("FT.AGGREGATE a * LOAD 2 @__key @n SORTBY 2 @n ASC WITHCURSOR COUNT 10")
	for id != 0 {
		var more []string
		more, id = r.page(fmt.Sprint("FT.CURSOR READ a ", id, " COUNT 500"))
		keys = append(keys, more...)
	}
	require.Equal(t, 5000, len(keys))
}

func TestSortedCursorDeliversAnUpdatedDocumentOnce(t *testing.T) {
	r := newRig(t)
	r.want("FT.CREATE a SCHEMA n NUMERIC SORTABLE", "OK")
	var want []string
	for i := range 1000 {
		want = append(want, fmt.Sprint("a", i))
		r.want(fmt.Sprint("HSET ", want[i], " n ", i), ":1")
	}
	var got []string
	keys, id := r.page("FT.AGGREGATE a * LOAD 1 @__key SORTBY 2 @n ASC MAX 5000 WITHCURSOR COUNT 30")
	for got = keys; id != 0; got = append(got, keys...) {
		for _, key := range keys {
			r.want(fmt.Sprint("HSET ", key, " n ", 1000+len(got)), ":0")
		}
		keys, id = r.page(fmt.Sprint("FT.CURSOR READ a ", id))
	}
	require.True(t, slices.Equal(want, got), "%d rows", len(got))
	require.Zero(t, r.QueryBytes())
}

func TestSortedCursorDeliversDocumentsThatMoveBeforeItsPosition(t *testing.T) {
	const documents = 1000
	for steps, rows := range map[string]int{
		"SORTBY 2 @n DESC": documents, "SORTBY 2 @n DESC MAX 1000": documents, "SORTBY 2 @n DESC MAX 990": 990,
		"SORTBY 2 @n DESC LIMIT 5 2000": documents - 5, "APPLY -@n AS m SORTBY 1 @m APPLY @m*2 AS twice": documents,
	} {
		r := newRig(t)
		r.want("FT.CREATE a SCHEMA n NUMERIC SORTABLE", "OK")
		for i := range documents {
			r.want(fmt.Sprint("HSET a", i, " n ", i), ":1")
		}
		got, id := r.page("FT.AGGREGATE a * LOAD 1 @__key " + steps + " WITHCURSOR COUNT 30")
		for i := 0; id != 0; i++ {
			r.want(fmt.Sprint("HSET a", i, " n ", documents+i), ":0")
			var keys []string
			keys, id = r.page(fmt.Sprint("FT.CURSOR READ a ", id))
			got = append(got, keys...)
		}
		require.Equal(t, rows, len(got), steps)
		slices.Sort(got)
		require.Equal(t, rows, len(slices.Compact(got)), steps)
		require.Zero(t, r.QueryBytes())
	}
}

func TestOneReadSweepsOnlyAPartOfALargeResult(t *testing.T) {
	r := newRig(t)
	r.limit.Store(minQueryBytes)
	r.create("a")
	for i := range 1500 {
		r.want(fmt.Sprint("HSET a", i, " t oak pad ", strings.Repeat("x", 4000)), ":2")
	}
	keys, id := r.page("FT.AGGREGATE a * LOAD 2 @__key @pad SORTBY 1 @t WITHCURSOR")
	emptyPages := 0
	for id != 0 {
		var more []string
		more, id = r.page(fmt.Sprint("FT.CURSOR READ a ", id))
		if len(more) == 0 {
			emptyPages++
		}
		keys = append(keys, more...)
	}
	require.Equal(t, 1500, len(keys))
	require.Greater(t, emptyPages, 1)
}
