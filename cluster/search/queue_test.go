package search

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// newShardRig returns a rig whose indexes know the slots of their documents, as in a cluster.
func newShardRig(t *testing.T) *rig {
	r := newRigOf(t, store.Options{})
	r.indexer.clustered = true
	return r
}

func (r *rig) slotOf(key string) *slot.Set {
	s := r.deps.Store.Slot([]byte(key))
	return new(slot.SetOf(slot.Range{First: s, Last: s}))
}

// keysIn lists the documents in some slots, as a shard does for a query.
func (r *rig) keysIn(ctx context.Context, x *index, slots *slot.Set) (keys []string, err error) {
	c, p := &call{s: r.Service, ctx: ctx, budget: budget{s: r.Service}}, new(part)
	sc := c.scope()
	sc.Slots = slots
	err = c.answer(&question{Op: opKeys, Digest: x.def.Digest}, sc, p)
	for _, name := range p.Names {
		keys = append(keys, string(name))
	}
	return keys, err
}

// startKeysIn is keysIn in the background. It returns once the query waits for the stopped worker.
func (r *rig) startKeysIn(x *index, slots *slot.Set) <-chan []string {
	found := make(chan []string, 1)
	go func() {
		keys, _ := r.keysIn(r.t.Context(), x, slots) // an error leaves no keys
		found <- keys
	}()
	r.await(x.queue.isAwaited)
	return found
}

func TestQueryDoesNotWaitForOtherSlots(t *testing.T) {
	r := newShardRig(t)
	x, served := r.create("a"), r.slotOf("{served}")
	r.fill("a{served}", 2)
	require.NoError(t, x.queue.drain(t.Context()))
	resume := r.stopWorker(x)
	r.fill("a{imported}", 500)
	keys, err := r.keysIn(t.Context(), x, served)
	require.NoError(t, err)
	require.Len(t, keys, 2)

	t.Log("writes to its own slots overtake the imported documents")
	stalled, proceed := context.WithCancel(t.Context())
	x.queue.push(task{run: func() { <-stalled.Done() }}) // behind the imported documents
	r.want("HDEL a{served}0 t n m", ":3")
	r.want("HSET a{served}new t elm", ":1")
	found := r.startKeysIn(x, served)
	resume()
	require.ElementsMatch(t, []string{"a{served}1", "a{served}new"}, <-found)
	proceed()
	keys, err = r.keysIn(t.Context(), x, r.slotOf("{imported}"))
	require.NoError(t, err)
	require.Len(t, keys, 500)
}

func TestQueryWaitsForAWriteThatTheWorkerHasTaken(t *testing.T) {
	r := newShardRig(t)
	x := r.create("a")
	resume := r.stopWorker(x)
	taken, proceed := make(chan struct{}), make(chan struct{})
	x.queue.push(task{run: func() {
		close(taken)
		<-proceed
	}})
	r.fill("a", 1)
	resume()
	<-taken
	found := r.startKeysIn(x, r.slotOf("a0"))
	close(proceed)
	require.Equal(t, []string{"a0"}, <-found)
}

func TestQueryWaitsForAWriteThatAnotherQueryAwaits(t *testing.T) {
	r := newShardRig(t)
	x := r.create("a")
	r.stopWorker(x)
	r.fill("a", 1)
	require.NotNil(t, x.queue.expedite(r.slotOf("a0")))
	require.NotNil(t, x.queue.expedite(r.slotOf("a0")))
}

func TestWorkerLinksNoVectorWhileAQueryWaits(t *testing.T) {
	r := newRig(t)
	r.want("FT.CREATE v SKIPINITIALSCAN "+createGraph[len("FT.CREATE v "):], "OK")
	x := r.index("v")
	x.queue.push(task{run: func() { x.RestoreGraphs(nil) }}) // linking begins after that
	resume := r.stopWorker(x)
	const vectors = 1500
	r.fillVectors(0, vectors)
	linked := make(chan float64, 1)
	x.queue.push(task{run: func() { linked <- x.Linked() }})
	r.fillVectors(vectors, 1)
	found := r.startKeysIn(x, nil)
	resume()
	require.Len(t, <-found, vectors+1)
	require.Zero(t, <-linked)
	r.await(func() bool { return x.Linked() == 1 })
}

func (r *rig) regroup(to *slot.Groups) {
	change := r.deps.Store.Regroup(to)
	require.True(r.t, change.Scan(func() bool { return true }))
	var txn store.Txn
	txn.BeginAll(r.deps.Store, 0)
	defer txn.End()
	change.Finish(&txn)
}

func TestQueryWaitsForAChangeOfTheKeyGroups(t *testing.T) {
	r := newShardRig(t)
	x, before := r.create("a"), r.slotOf("a:0")
	r.fill("a:", 2)
	require.NoError(t, x.queue.drain(t.Context()))
	resume := r.stopWorker(x)
	r.want("HDEL a:1 t n m", ":3")
	groups, err := r.deps.Store.Groups().With("group", "a:")
	require.NoError(t, err)
	r.regroup(groups)
	r.want("HSET a:1 t elm", ":1")
	found := r.startKeysIn(x, before)
	resume()
	require.Empty(t, <-found, "the document has left this slot")
	keys, err := r.keysIn(t.Context(), x, r.slotOf("a:0"))
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"a:0", "a:1"}, keys)

	t.Log("later queries skip other slots again")
	r.stopWorker(x)
	r.want("HSET a:2 t elm", ":1")
	_, err = r.keysIn(t.Context(), x, before)
	require.NoError(t, err)
}
