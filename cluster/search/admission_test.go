package search

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

const (
	facets      = "FT.AGGREGATE a * GROUPBY 1 @n REDUCE COUNT 0 AS c SORTBY 1 @c MAX 3" // holds much, and has a small reply
	allRows     = "FT.AGGREGATE a * LOAD 1 @pad LIMIT 0 1000"
	largeCursor = "FT.AGGREGATE a * LOAD 1 @pad GROUPBY 2 @n @pad WITHCURSOR COUNT 1"
)

// newShop returns a rig with the smallest limit for queries.
func newShop(t *testing.T) *rig {
	r := newRig(t)
	r.want("FT.CREATE a SKIPINITIALSCAN SCHEMA n NUMERIC", "OK")
	for i := range 2000 {
		r.want(fmt.Sprint("HSET a", i, " n ", i, " pad ", strings.Repeat("x", 300)), ":2")
	}
	r.limit.Store(minQueryBytes * queryShare)
	return r
}

// start runs a command as for a client that can wait.
func (r *rig) start(ctx context.Context, request string, run func(*call) error) <-chan resp.Value {
	c := &call{s: r.Service, ctx: ctx, cmd: new(command.Command), argv: bytes.Fields([]byte(request)), out: resp.NewWriter(nil, 2), budget: budget{s: r.Service}}
	done := make(chan resp.Value, 1)
	go func() {
		if refusal := c.finish(run); refusal != "" {
			c.out.Error(refusal)
		}
		reply, _ := resp.NewReader(bytes.NewReader(c.out.Bytes()), resp.ReadLimits{}).ReadValue()
		done <- reply
	}()
	return done
}

func (r *rig) aggregate(request string) <-chan resp.Value {
	if !strings.Contains(request, "TIMEOUT") { // a busy machine must not end a wait
		request += " TIMEOUT 600000"
	}
	return r.start(r.t.Context(), request, (*call).aggregate)
}

func (r *rig) awaitWaiters(n int64) { r.await(func() bool { return r.Waiters() == n }) }

func TestLargeQueriesTakeTurnsWithoutWorkingMemory(t *testing.T) {
	r := newShop(t)
	r.working.Store(-1)
	r.queries <- struct{}{}
	var waiting []<-chan resp.Value
	for range 4 {
		waiting = append(waiting, r.aggregate(facets))
	}
	r.awaitWaiters(4)
	require.Zero(t, r.QueryBytes(), "a waiting query holds memory")
	require.Len(t, (<-r.aggregate("FT.AGGREGATE a * LIMIT 0 3")).Elems, 4, "a small query")
	r.want(facets, "*4\r") // as in a script

	<-r.queries
	for _, reply := range waiting {
		require.Len(t, (<-reply).Elems, 4)
	}
	require.Zero(t, r.QueryBytes())
	require.Zero(t, r.memory.priority.Load())
}

func TestLargeReplyWaitsForWorkingMemory(t *testing.T) {
	r := newShop(t)
	r.working.Store(-1)
	rows := r.aggregate(allRows)
	r.await(func() bool { return r.Waiters() == 1 && r.QueryBytes() == 0 && len(r.queries) == 0 })
	require.Len(t, (<-r.aggregate(facets)).Elems, 4)
	require.Error(t, (<-r.aggregate(allRows + " TIMEOUT 50")).Err(), "the wait ends at the timeout")
	require.Empty(t, rows)

	r.working.Store(minQueryBytes)
	require.Len(t, (<-rows).Elems, 1001)
}

func TestQueryThatCanNeverFitFailsWithoutWaiting(t *testing.T) {
	r := newShop(t)
	for i := range 8 {
		r.want(fmt.Sprint("HSET a", i, " pad ", strings.Repeat("x", minQueryBytes/4)), ":0")
	}
	require.ErrorIs(t, (<-r.aggregate("FT.AGGREGATE a * LOAD 1 @pad")).Err(), errQueryMemory)
	require.Zero(t, r.QueryBytes())
}

func TestNewCursorWaitsForOpenCursors(t *testing.T) {
	r := newShop(t)
	r.working.Store(maxQueryBytes)
	first := <-r.aggregate(largeCursor)
	require.NoError(t, first.Err())
	for size := r.QueryBytes(); r.QueryBytes()+size <= minQueryBytes; {
		require.NoError(t, (<-r.aggregate(largeCursor)).Err())
	}
	next := r.aggregate(largeCursor)
	r.awaitWaiters(1)
	require.Len(t, (<-r.aggregate(facets)).Elems, 4, "a query without a cursor")
	require.Empty(t, next)

	require.NoError(t, (<-r.start(t.Context(), fmt.Sprint("FT.CURSOR DEL a ", first.Elems[1].Int), (*call).cursor)).Err())
	require.NoError(t, (<-next).Err())
	require.LessOrEqual(t, r.QueryBytes(), int64(minQueryBytes))
}

func TestSortedCursorsAtTheLimitGrowOneAfterTheOther(t *testing.T) {
	r := newShop(t)
	var open [2]*cursor
	for i := range open {
		open[i] = &cursor{budget: budget{s: r.Service, part: &r.memory.cursors}}
		open[i].budget.set(minQueryBytes * 3 / 4)
	}
	grow := func(k *cursor) <-chan resp.Value {
		return r.start(t.Context(), "FT.CURSOR READ", func(c *call) error { return c.awaitGrowth(k) })
	}
	require.NoError(t, (<-grow(open[0])).Err())
	second := grow(open[1])
	r.awaitWaiters(1)
	require.NoError(t, (<-grow(open[0])).Err())
	require.Empty(t, second)

	open[1].budget.set(2 * minQueryBytes) // so that only the end of the first lets it continue
	open[0].budget.release()
	require.NoError(t, (<-second).Err())
}
