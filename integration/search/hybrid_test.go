//go:build integration

package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

var hybridQueries = []string{
	"FT.HYBRID notes SEARCH oak|elm VSIM @v $q KNN 2 K 15 LIMIT 0 40 PARAMS 2 q mm",
	"FT.HYBRID notes SEARCH oak VSIM @v $q RANGE 2 RADIUS 30 FILTER elm COMBINE LINEAR 0 LOAD 2 @__score @text PARAMS 2 q mm",
}

func storeNotes(n *proc.Node) {
	n.MustRetry("FT.CREATE", strings.Fields("notes PREFIX 1 note: SCHEMA text TEXT v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2"))
	load(n, 300, func(i int) []string {
		text := strings.Repeat("oak ", i%7) + strings.Repeat("elm ", i%5) + strings.Repeat("ash ", i%11)
		return proc.Words("HSET", fmt.Sprint("note:", i), "text", text, "v", fmt.Sprintf("%c%c", 'a'+i%23, 'a'+i%26))
	})
}

// withoutTime returns a reply of FT.HYBRID as text, without its last element.
func withoutTime(reply resp.Value) string {
	reply.Elems = reply.Elems[:max(len(reply.Elems)-1, 0)]
	return proc.Text(reply)
}

func TestHybridRanksAlikeOnOneServerAndWhileSlotsMove(t *testing.T) {
	t.Parallel()
	alone := proc.NewNode(t, "--save", "").Start()
	c, endpoints := startShards(t)
	storeNotes(alone)
	storeNotes(endpoints[0])
	for _, n := range c.Nodes {
		n.MustRetry("ACL", "SETUSER", "reader", "on", ">password", "%R~note:*", "+ft.hybrid")
	}
	var requests [][]string
	var want []string
	for _, query := range hybridQueries {
		reply := alone.MustReply(strings.Fields(query))
		require.GreaterOrEqual(t, len(reply.Elems[3].Elems), 10)
		requests = append(requests, strings.Fields(query))
		want = append(want, withoutTime(reply))
	}
	compare := func() {
		for _, endpoint := range endpoints {
			for i, reply := range proc.Send(endpoint.Addr(), client.Options{Username: "reader", Password: "password"}, requests...) {
				assert.Equal(t, want[i], withoutTime(reply))
			}
		}
	}
	compare()

	moved, compared := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(compared)
		for !t.Failed() {
			compare()
			select {
			case <-moved:
				return
			default:
			}
		}
	}()
	defer func() { <-compared }()
	defer close(moved)
	c.Tool("reshard", c.Nodes[0].Addr(), "--from", c.Nodes[2].ID, "--to", c.Nodes[0].ID, "--slots", "5000", "--yes")
}
