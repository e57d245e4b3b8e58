//go:build integration

// Package search tests search indexes on real processes, through restarts, failovers, slot moves and upgrades.
package search

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

func TestMain(m *testing.M) { proc.Main(m) }

// load sends count writes in pipelines.
func load(n *proc.Node, count int, write func(i int) []string) {
	const pipeline = 200
	for first := 0; first < count; first += pipeline {
		var writes [][]string
		for i := first; i < min(first+pipeline, count); i++ {
			writes = append(writes, write(i))
		}
		for _, reply := range n.Send(writes...) {
			require.NoError(n.T, reply.Err())
		}
	}
}

// export reads a cursor whose rows begin with a key.
type export struct {
	index string
	id    int64
	keys  []string
}

func openExport(n *proc.Node, index string, steps ...any) *export {
	e := &export{index: index}
	e.add(n.MustReply(append([]any{"FT.AGGREGATE", index, "*", "LOAD", 1, "@__key"}, steps...)...))
	return e
}

func (e *export) add(reply resp.Value) {
	for _, row := range reply.Elems[0].Elems[1:] {
		e.keys = append(e.keys, row.Elems[1].Text())
	}
	e.id = reply.Elems[1].Int
}

// finish returns all keys, after it has read the remaining pages from the nodes in turn.
func (e *export) finish(nodes ...*proc.Node) []string {
	for i := 0; e.id != 0; i++ {
		e.add(nodes[i%len(nodes)].MustReply("FT.CURSOR", "READ", e.index, fmt.Sprint(e.id)))
	}
	return e.keys
}
