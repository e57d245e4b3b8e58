//go:build integration

package cluster

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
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
				fill = append(fill, []string{"HSET", fmt.Sprint("old:", i), "keep", "0"})
				if i >= documents-spared {
					changes = append(changes, []string{"HSET", fmt.Sprint("old:", i), "keep", "1"})
				}
			}
			n.Send(fill...)
			require.EqualValues(t, documents+1, n.MustReply("DBSIZE").Int)

			dropper, dropped := n.Dial(), make(chan error, 1)
			var reply resp.Value
			go func() {
				var err error
				reply, err = dropper.Do("FT.DROPINDEX", "live", "DD")
				dropped <- err
			}()
			n.Await("the deletion has begun", func() bool { return n.MustReply("DBSIZE").Int <= documents })
			n.Send(append(changes, []string{"FT.ALIASUPDATE", "live", "new"})...)
			require.NoError(t, <-dropped)
			require.Equal(t, "OK", string(reply.Str))
			require.Equal(t, "[new]", n.Do("FT._LIST"))
			require.EqualValues(t, spared+1, n.MustReply("DBSIZE").Int)
			require.Equal(t, "[1 new:1]", n.Do("FT.SEARCH", "new", "*", "NOCONTENT"))
		})
	}
}

// The encoded keys exceed the 4 MB that queries may hold, and their slot is being migrated.
func TestDropIndexListsKeysWithinTheQueryMemory(t *testing.T) {
	t.Parallel()
	const documents = 1000
	m := newSlotMove(t, 0, "--save", "")
	n, others := m.source, m.source.MustReply("DBSIZE").Int
	n.AwaitReply("OK", "FT._CREATEIFNX", "i", "SCHEMA", "n", "NUMERIC")
	var fill [][]string
	for i := range documents {
		fill = append(fill, []string{"HSET", inSlot0(fmt.Sprintf("%04000d", i)), "n", "1"})
	}
	n.Send(fill...)
	require.Equal(t, others+documents, n.MustReply("DBSIZE").Int)
	n.AwaitInfo("search_indexes_building", "0")
	n.Must("CONFIG", "SET", "maxmemory", "32mb")
	m.open()
	require.Equal(t, "OK", n.Do("FT.DROPINDEX", "i", "DD"))
	require.Equal(t, others, n.MustReply("DBSIZE").Int)
}
