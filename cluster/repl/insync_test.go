package repl

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/store/journal"
)

// strictNode is a testNode in strict mode; committed is up to where its clients may be told.
type strictNode struct {
	*testNode
	self      atomic.Pointer[Member]
	committed atomic.Int64
	least     atomic.Int64
	replaced  atomic.Int32
}

func newStrictNode(t *testing.T, name string, opts ...nodeOption) *strictNode {
	n := &strictNode{testNode: freshNode(t, append(opts, quiet)...)}
	n.call(name, 1)
	n.e.deps.Strict = &Strict{
		Self: func() Member { return *n.self.Load() },
		Led: func(barrier func() int64) {
			n.committed.Store(math.MinInt64)
			n.least.Store(barrier())
		},
		Committed: func(total int64) { n.committed.Store(total) },
		Changed:   func() {}, Discard: func() error { return nil }, Durable: func() bool { return false },
		Replaced: func() error {
			n.replaced.Add(1)
			require.False(t, n.e.Status().LinkUp, "nothing is acknowledged yet")
			return nil
		},
	}
	n.start()
	return n
}

func (n *strictNode) call(name string, incarnation uint64) Member {
	m := Member{nodeID(name), incarnation}
	n.self.Store(&m)
	return m
}

func nodeID(letter string) string { return strings.Repeat(letter, 40) }

func withinAMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// awaitReply waits like the reply to a write in strict mode. Unlike Tracker.Wait, it requests no acknowledgement by itself.
func (n *testNode) awaitReply(ctx context.Context) error {
	done := make(chan error, 1)
	goal := commit.Goal{Level: commit.Committed, Total: n.e.Stream.Need()}
	n.e.commits.Watch(&commit.Waiter{Goal: goal, Done: func(r commit.Result) { done <- r.Err }})
	n.e.Ship()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// told waits until clients may be told of all there is.
func (n *strictNode) told() {
	n.t.Helper()
	require.Eventually(n.t, func() bool { return n.committed.Load() >= n.e.Stream.End() }, time.Minute, time.Millisecond)
}

// A replica that is another member from now on says so on the connection it has.
func TestInSyncReplicaIsAnotherMember(t *testing.T) {
	p, r := newStrictNode(t, "a"), newStrictNode(t, "b")
	follow(t, r.testNode, p.port)
	p.e.Require(Requirement{Token: 1, Members: []Member{r.call("b", 1)}, AckTimeout: time.Second})
	p.told()
	require.EqualValues(t, 1, r.replaced.Load())
	p.e.Require(Requirement{Token: 2, Members: []Member{{r.self.Load().Node, 2}}, AckTimeout: time.Second})
	require.Equal(t, "OK", dial(t, p.addr()).do("SET", "k", "v"))
	_, caught, _ := p.e.InSync()
	require.Zero(t, caught)
	r.call("b", 2)
	p.told()
}

// While there are too few copies, nothing is told until it has been seen to that no write is among it.
func TestInSyncShortage(t *testing.T) {
	p := newStrictNode(t, "a", func(o *Options) { o.MinCopies = 2 })
	p.e.Require(Requirement{Token: 1})
	first, excused := p.e.commits.Shortage()
	require.NotZero(t, first)
	require.False(t, excused)
	require.Less(t, p.committed.Load(), p.least.Load())
	require.False(t, p.e.commits.Alone())
	p.e.commits.Excuse(first)
	p.told()
	require.True(t, p.e.commits.Alone())

	// Another one, of which nobody has seen to that yet.
	o := p.e.Options()
	o.MinCopies = 1
	require.NoError(t, p.e.Configure(o))
	short, _ := p.e.commits.Shortage()
	require.Zero(t, short)
	o.MinCopies = 2
	require.NoError(t, p.e.Configure(o))
	require.Equal(t, "OK", dial(t, p.addr()).do("SET", "k", "v"))
	p.e.commits.Excuse(first)
	require.Less(t, p.committed.Load(), p.e.Stream.End())
	second, _ := p.e.commits.Shortage()
	p.e.commits.Excuse(second)
	p.told()
}

// What only the append only file receives moves no offset that a replica could acknowledge, but clients wait behind it.
func TestInSyncForTheFileAlone(t *testing.T) {
	p, r := newStrictNode(t, "a"), newStrictNode(t, "b")
	follow(t, r.testNode, p.port)
	p.e.Require(Requirement{Token: 1, Members: []Member{*r.self.Load()}, AckTimeout: time.Second})
	tap := p.e.Stream.Tap()
	defer tap.Close()
	require.Equal(t, "OK", dial(t, p.addr()).do("SET", "k", "v"))
	p.told()
	before := p.e.Stream.End()
	e := journal.Effects{Withhold: journal.ToReplicas}
	e.Append(0, []byte("SET"), []byte("k"), []byte("w"))
	p.e.Stream.Append(&e)
	require.Greater(t, p.e.Stream.End(), before)
	p.told()
}
