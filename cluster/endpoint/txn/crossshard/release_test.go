package crossshard

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
)

// The owners of slots 0 and 1.
const grantingNode, unreachableNode = 1, 2

// failingLinks is an entry node that gets one hold, and then cannot open a link for a number of attempts.
type failingLinks struct {
	isolatedPrimary
	failures int64
	releases [3]atomic.Int64 // attempts by node
}

func okIf(delivered bool) Delivery {
	if !delivered {
		return Delivery{NotRun: true}
	}
	w := resp.NewWriter(nil, resp.RESP2)
	w.Bulk(encode(&txn.Response{Status: txn.OK}, (*coder).response))
	return Delivery{Reply: w.Bytes()}
}

func (*failingLinks) Begin(to bus.NodeID, _ [][]byte, _ time.Duration, done func(Delivery)) {
	done(okIf(to[0] == grantingNode))
}

func (n *failingLinks) Send(_ context.Context, to bus.NodeID, _ [][]byte) Delivery {
	return okIf(n.releases[to[0]].Add(1) > n.failures && to[0] == grantingNode)
}

type silentClient struct{ Client }

func (silentClient) NoteWrite(bus.NodeID) {}

func (silentClient) Abandoned(context.Context) bool { return false }

func TestReleaseIsRepeatedWhileTheHoldLasts(t *testing.T) {
	keyspace, err := store.New(store.Options{})
	require.NoError(t, err)
	defer keyspace.Close()
	timeouts := txn.TimeoutsFor(15 * time.Second)
	for failures, attempts := range map[int64]int64{0: 1, 3: 4, 1000: 1 + int64(timeouts.Hold/timeouts.Retry())} {
		synctest.Test(t, func(t *testing.T) {
			node := &failingLinks{failures: failures}
			node.nodeTimeout.Store(int64(15 * time.Second))
			node.view.Owner = &topology.SlotTable{grantingNode, unreachableNode}
			node.view.Nodes = make([]topology.Node, len(node.releases))
			for i := range node.view.Nodes {
				node.view.Nodes[i].ID[0], node.view.Nodes[i].Shard[0] = byte(i), byte(i)
			}
			s := New(node, keyspace)
			defer s.Close()

			unit := &txn.Unit{Ops: []txn.Op{{Slot: 0, Write: true}, {Slot: 1, Write: true}}}
			require.Equal(t, txn.Retry, s.attempt(t.Context(), &Request{Client: silentClient{}}, unit, txn.InTurn, timeouts).Status)
			time.Sleep(time.Minute)
			require.Equal(t, attempts, node.releases[grantingNode].Load())
			require.EqualValues(t, 1, node.releases[unreachableNode].Load())
		})
	}
}
