//go:build memory

package memory_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestAbandonedCursorsLeaveMaxmemoryToTheData(t *testing.T) {
	const maxMB, overcommitMB = 200, 16
	c := &cache{t: t, Node: proc.NewNode(t, "--save", "", "--value-compression", "no", "--maxmemory", fmt.Sprint(maxMB, "mb")).Start()}
	c.Must("FT.CREATE", "rows", "PREFIX", 1, "row:", "SCHEMA", "n", "NUMERIC")
	for i := range 256 {
		c.Must("HSET", fmt.Sprint("row:", i), "n", i, "text", filler[:4000])
	}
	var ids []int64
	for c.number("search", "search_query_bytes") < (overcommitMB+4)<<20 {
		reply := c.Send(strings.Fields("FT.AGGREGATE rows * LOAD 1 @text GROUPBY 2 @n @text WITHCURSOR COUNT 1"))[0]
		require.NoError(t, reply.Err())
		ids = append(ids, reply.Elems[1].Int)
	}
	for i := 0; c.number("memory", "used_memory")-c.number("memory", "mem_working") < (maxMB-2)<<20; i++ {
		c.Must("SET", i, filler[:500_000])
	}
	c.Await("the oldest cursors are closed", func() bool { return c.number("search", "search_query_bytes") <= (overcommitMB+3)<<20 })
	require.ErrorContains(t, c.Send([]string{"FT.CURSOR", "READ", "rows", fmt.Sprint(ids[0])})[0].Err(), "The cursor was closed")
	c.Must("FT.CURSOR", "READ", "rows", ids[len(ids)-1])
	require.LessOrEqual(t, rss.Peak(c.Node), rss.Bound(maxMB<<20)+outsideBytes)
}
