//go:build integration

package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// requireScattered repeats a query until the entry node has answered it with a scatter. Every reply must be the wanted one.
func requireScattered(entry *proc.Node, want string, query func() string) {
	entry.T.Helper()
	before := entry.Number("search_scattered_queries")
	entry.Await("a scatter answers", func() bool {
		require.Equal(entry.T, want, query())
		return entry.Number("search_scattered_queries") > before
	})
}

func TestScatteredQueriesAnswerLikeOneServer(t *testing.T) {
	t.Parallel()
	// While replies wait for the disk, a shard holds all stripes for a question.
	c, endpoints := startShards(t, "--cluster-databases", "2", "--appendonly", "yes", "--appendfsync", "always")
	alone := proc.NewNode(t, "--save", "").Start()
	for _, n := range []*proc.Node{alone, endpoints[0]} {
		n.MustRetry(strings.Fields("FT.CREATE docs SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"))
		for i := range 30 {
			text := strings.Repeat("red ", 1+i) + strings.Repeat("fox ", i%2)
			n.Must("HSET", fmt.Sprint("doc", i), "t", text, "g", i%3, "n", i, "v", fmt.Sprintf("aa%c?", 'A'+i))
			for db := range 2 {
				require.Equal(t, "1", n.DoIn(db, "TS.ADD", fmt.Sprint("series", i), 1, i+100*db, "LABELS", "g", i%3))
			}
		}
	}
	for _, query := range []string{
		"TS.MGET WITHLABELS FILTER g=1",
		"TS.QUERYINDEX g=2",
		"TS.MRANGE - + FILTER g=(0,1) GROUPBY g REDUCE sum",
		"FT.SEARCH docs @g:{1} SORTBY n RETURN 1 n",
		"FT.SEARCH docs fox WITHSCORES NOCONTENT",
		"FT.SEARCH docs @g:{2}=>[KNN~3~@v~$q] PARAMS 2 q aaK? SORTBY n NOCONTENT DIALECT 2",
		"FT.AGGREGATE docs * GROUPBY 1 @g REDUCE SUM 1 @n AS sum SORTBY 1 @g",
	} {
		words := strings.Fields(query)
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "~", " ")
		}
		want := alone.Must(words)
		requireScattered(c.Nodes[1], want, func() string { return endpoints[1].Do(words) })
		requireScattered(c.Nodes[2], want, func() string { return c.Nodes[2].Do(words) })
	}
	inOtherDatabase := func(n *proc.Node) string { return n.DoIn(1, "TS.MGET", "FILTER", "g=1") }
	requireScattered(c.Nodes[1], inOtherDatabase(alone), func() string { return inOtherDatabase(endpoints[1]) })
}

func TestLargeQueryLeavesTheSharedLinks(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t)
	const orders = 20000
	storeOrders(c, orders, func(i int) string { return fmt.Sprint("order", i) })
	e := endpoints[0]
	requireScattered(c.Nodes[0], "[1 order7]", func() string { return e.Do("FT.SEARCH", "orders", "@seller:{7}", "NOCONTENT") })
	before := c.Nodes[0].Number("search_scattered_queries")
	// Its result is small, but each shard loads thousands of documents.
	const digits = "FT.AGGREGATE orders * LOAD 1 @seller APPLY strlen(@seller) AS n GROUPBY 0 REDUCE SUM 1 @n AS sum"
	require.Equal(t, "[1 [sum 88890]]", e.Do(strings.Fields(digits)))
	require.Equal(t, before, c.Nodes[0].Number("search_scattered_queries"))
}

func TestScatteredQuerySeesTheWriteBeforeIt(t *testing.T) {
	t.Parallel()
	_, endpoints := startShards(t)
	e := endpoints[0]
	e.MustRetry("FT.CREATE", "docs", "SCHEMA", "t", "TEXT", "NOSTEM")
	long := strings.Repeat("many words take a while ", 2000)
	for i := range 100 { // most of them follow a failed scatter, and take the general path
		word := fmt.Sprint("word", i)
		replies := e.Send([]string{"HSET", "doc", "t", long + word}, []string{"FT.SEARCH", "docs", word, "LIMIT", "0", "0"})
		require.Equal(t, "[1]", proc.Text(replies[1]), word)
	}
}

func TestScatteredQueryEndsAtItsTimeout(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t)
	storeOrders(c, 10, func(i int) string { return fmt.Sprint("order", i) })
	count := func(options ...string) string {
		return endpoints[0].Do("FT.SEARCH", "orders", "*", "LIMIT", 0, 0, options)
	}
	requireScattered(c.Nodes[0], "[10]", func() string { return count() })
	c.Nodes[1].Freeze()
	require.Equal(t, "-Timeout limit was reached", count("TIMEOUT", "50"))
}
