package cluster

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The outcome must be the same whether the other client's changes come during the deletion or after it.
func TestDropIndexDeletesOnlyItsOwnDocuments(t *testing.T) {
	t.Parallel()
	const documents, spared = 9000, 300
	for _, mode := range []string{"standalone", "cluster"} {
		t.Run(mode, func(t *testing.T) {
			var n *proc.Node
			if mode == "cluster" {
				n = newGrid(t, 1).Nodes[0]
				n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
			} else {
				n = proc.NewNode(t).Start()
			}
			n.AwaitReply("OK", "FT._CREATEIFNX", "old", "PREFIX", "1", "old:", "FILTER", "@keep==0", "SCHEMA", "keep", "NUMERIC")
			n.Must("FT.CREATE", "new", "PREFIX", "1", "new:", "SCHEMA", "keep", "NUMERIC")
			n.Must("FT.ALIASADD", "live", "old")
			n.AwaitReply("1", "HSET", "new:1", "keep", "1")
			var fill, changes [][]string
			for i := range documents {
				if fill = append(fill, []string{"HSET", fmt.Sprint("old:", i), "keep", "0"}); i >= documents-spared {
					changes = append(changes, []string{"HSET", fmt.Sprint("old:", i), "keep", "1"})
				}
			}
			n.Send(fill...)
			require.EqualValues(t, documents+1, n.MustReply("DBSIZE").Int)

			dropper, dropped := n.Dial(), make(chan error, 1)
			go func() {
				_, err := dropper.Do("FT.DROPINDEX", "live", "DD")
				dropped <- err
			}()
			n.Await("the deletion has begun", func() bool { return n.MustReply("DBSIZE").Int <= documents })
			n.Send(append(changes, []string{"FT.ALIASUPDATE", "live", "new"})...)
			require.NoError(t, <-dropped)
			require.EqualValues(t, spared+1, n.MustReply("DBSIZE").Int)
			require.Equal(t, "[1 new:1]", n.Do("FT.SEARCH", "new", "*", "NOCONTENT"))
		})
	}
}
