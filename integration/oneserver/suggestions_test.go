//go:build integration

package oneserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestSuggestionsCrossShardsOnceAllNodesHaveThisRelease(t *testing.T) {
	t.Parallel()
	const addToBoth = "EVAL redis.call('FT.SUGADD',KEYS[1],'oat',2)return(redis.call('FT.SUGADD',KEYS[2],'elm',1)) 2 a b"
	c := startCluster(t, 0)
	for _, call := range []string{
		"FT.SUGADD a Oak 1 PAYLOAD p => 1", addToBoth + " => 1", "FT.SUGGET b e => [elm]",
		"RENAME a b => OK", "FT.SUGGET b o => [oat Oak]", "FT.SUGLEN a => 0",
	} {
		line, want, _ := strings.Cut(call, " => ")
		require.Equal(t, want, c.at(0).Do(strings.Fields(line)), line)
	}
	payload := c.at(0).Must("DUMP", "b")

	c.Program = proc.PreviousRelease(t)
	c.Join(c.newNode().Start(), c.Nodes[0])
	c.AwaitAll("the level", func(n *proc.Node) bool { return n.ClusterInfo("cluster_feature_level") == "5" })
	for _, argv := range [][]string{
		strings.Fields("FT.SUGADD a oak 1"), {"RESTORE", "a", "0", payload}, strings.Fields(addToBoth), {"RENAME", "b", "a"},
		{"EVAL", "return redis.call('RESTORE', KEYS[1], 0, ARGV[1])", "2", "a", "b", payload},
	} {
		require.Contains(t, c.at(0).Do(argv), "needs a release after", argv[0])
	}
	require.Equal(t, "0", c.at(0).Do("EXISTS", "a"))
	require.Equal(t, "[oat Oak]", c.at(0).Do("FT.SUGGET", "b", "o"))
}
