//go:build integration

package cluster

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestTransactionsWithThePreviousRelease(t *testing.T) {
	t.Parallel()
	release := proc.PreviousRelease(t)
	c := newShards(t, "--cluster-node-timeout", "1000", "--appendonly", "yes")
	for i, n := range []*proc.Node{c.Nodes[1], c.Nodes[0]} { // the release takes part, and then coordinates
		n.Program = release
		crash(n)
		s, v := dialogueWith(t, c.endpoint), strconv.Itoa(i)
		c.Await("the transaction", func() bool { return s.do("MSET a "+v+" b "+v+" c "+v) == "OK" })
		require.Equal(t, "["+v+" "+v+" "+v+"]", s.do("MGET a b c"))
	}
}
