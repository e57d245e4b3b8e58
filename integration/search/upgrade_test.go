//go:build integration

package search

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestQueriesSpanReleases(t *testing.T) {
	t.Parallel()
	sample.Releases(t, "0.4.0", func(t *testing.T, version string) {
		c := proc.NewCluster(t, "--save", "")
		c.Program = proc.ReleaseOf(t, version)
		c.StartNodes(3)
		c.Create(0)
		for _, n := range c.Nodes[1:] {
			n.Program = proc.Binary()
			n.Restart()
		}
		c.AwaitReady()
		c.Nodes[1].AwaitReply("OK", "FT._CREATEIFNX", "i", "SCHEMA", "t", "TEXT", "g", "TAG", "n", "NUMERIC")
		var keys []string
		for i := range 60 {
			keys = append(keys, fmt.Sprintf("doc:%02d", i))
			c.Await("an owner accepts the key", func() bool {
				return slices.ContainsFunc(c.Nodes, func(n *proc.Node) bool { return n.Reply("HSET", keys[i], "t", "oak", "g", i%2, "n", -i).Err() == nil })
			})
		}
		reversed := slices.Clone(keys)
		slices.Reverse(reversed)
		for _, entry := range c.Nodes[:2] {
			entry.AwaitReply("[60]", "FT.SEARCH", "i", "oak", "LIMIT", 0, 0)
			require.Equal(t, keys, openExport(entry, "i", "WITHCURSOR", "COUNT", 3).finish(c.Nodes...))
			require.Equal(t, keys[5:45], openExport(entry, "i", "LIMIT", 5, 40, "WITHCURSOR", "COUNT", 3).finish(c.Nodes...))
			require.Equal(t, reversed, openExport(entry, "i", "SORTBY", 1, "@n", "WITHCURSOR", "COUNT", 7).finish(c.Nodes...))
			require.Equal(t, "[60 [n -58 m 58]]", entry.Do("FT.AGGREGATE", "i", "*", "SORTBY", 1, "@n", "APPLY", "0-@n", "AS", "m", "LIMIT", 1, 1))
			for _, query := range []string{"%oek% ~@g:{1}", "~@g:{1}"} {
				require.EqualValues(t, 60, entry.MustReply("FT.SEARCH", "i", query, "WITHSCORES").Elems[0].Int)
			}
		}
	})
}
