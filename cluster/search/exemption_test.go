package search

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// openCursors opens large cursors until they take the given memory.
func (r *rig) openCursors(bytes int64) (ids []int64) {
	r.working.Store(maxQueryBytes)
	for r.QueryBytes() < bytes {
		_, id := r.page(largeCursor)
		ids = append(ids, id)
	}
	return ids
}

func TestCursorsAreExemptOnlyIfTheNodeCannotEvict(t *testing.T) {
	for _, policy := range []store.Policy{store.VolatileLRU, store.AllKeysLRU} {
		r := newShop(t)
		r.policy = policy
		r.evicts.Store(true)
		id := r.openCursors(1)[0]
		require.Zero(t, r.ExemptBytes())
		r.evicts.Store(false)
		require.Equal(t, r.QueryBytes(), r.ExemptBytes())
		r.evicts.Store(true)
		require.Equal(t, policy == store.VolatileLRU, r.ExemptBytes() > 0, "a new key with an expiry time does not end the exemption")

		r.want(fmt.Sprint("FT.CURSOR DEL a ", id), "OK")
		require.Zero(t, r.ExemptBytes())
		r.openCursors(1)
		require.Zero(t, r.ExemptBytes())
	}
}

func TestGrowingDataReclaimsTheLeastRecentlyUsedCursors(t *testing.T) {
	r := newShop(t)
	r.limit.Store(16 * minCursorOvercommit)
	r.dataRoom.Store(minCursorOvercommit)
	_, small := r.page("FT.AGGREGATE a * LOAD 1 @__key WITHCURSOR COUNT 2")
	ids := r.openCursors(minCursorOvercommit + 3<<20)
	read := func(id int64) string { return fmt.Sprint("FT.CURSOR READ a ", id) }
	r.page(read(ids[0]))
	held := r.QueryBytes()
	r.TrimCursors()
	require.Equal(t, held, r.QueryBytes())

	r.dataRoom.Store(0)
	r.want(largeCursor, "OOM")
	r.TrimCursors()
	require.InDelta(t, minCursorOvercommit-1<<20, r.QueryBytes(), 1<<20)
	r.want(read(ids[1]), string(errCursorReclaimed))
	r.want(read(ids[1]), string(errNoCursor))
	for _, id := range []int64{small, ids[0], ids[len(ids)-1]} {
		r.page(read(id))
	}
}

func TestSortedCursorThatOutgrowsItsLimitSaysSo(t *testing.T) {
	r := newShop(t)
	_, id := r.page("FT.AGGREGATE a * LOAD 2 @__key @n SORTBY 2 @n ASC WITHCURSOR COUNT 2")
	read := fmt.Sprint("FT.CURSOR READ a ", id)
	k := r.cursors.open[id]
	k.pager.question.args = append(k.pager.question.args, make([]byte, minQueryBytes)) // takes the memory of many delivered rows
	for k.answer.Len() > 0 {
		r.page(read)
	}
	r.want(read, "ERR The sorted cursor has outgrown its memory limit of 4 MB and was closed")
	require.Zero(t, r.QueryBytes())
}
