package repl

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/store/journal"
)

// stalledShard is a strict primary and its in-sync replica, whose applier waits for a reader.
type stalledShard struct {
	primary, replica *strictNode
	endRead          func()
	durable          atomic.Bool
	discards         atomic.Int32
}

func newStalledShard(t *testing.T) *stalledShard {
	s := &stalledShard{primary: newStrictNode(t, "a"), replica: newStrictNode(t, "b")}
	s.replica.e.deps.Strict.Durable = s.durable.Load
	s.replica.e.deps.Strict.Discard = func() error { s.discards.Add(1); return nil }
	follow(t, s.replica.testNode, s.primary.port)
	s.primary.e.Require(Requirement{Token: 1, Members: []Member{*s.replica.self.Load()}})
	s.primary.told()
	up(t, s.replica.testNode) // a replica that is catching up promises nothing
	s.discards.Store(0)
	s.replica.mu.Lock()
	s.endRead = sync.OnceFunc(s.replica.mu.Unlock)
	t.Cleanup(s.endRead)
	return s
}

// commitWrites sets several blocks of keys, and waits until they are committed.
func (s *stalledShard) commitWrites(t *testing.T) {
	client := dial(t, s.primary.addr())
	for i := range 20 {
		require.Equal(t, "OK", client.do("SET", strconv.Itoa(i), strings.Repeat("v", stashBlock/3)))
		require.NoError(t, s.primary.awaitReply(withinAMinute(t)))
	}
}

func (s *stalledShard) requireAllApplied(t *testing.T) {
	s.replica.mu.Lock()
	defer s.replica.mu.Unlock()
	require.Len(t, s.replica.data[0], 20)
	require.Zero(t, s.replica.e.Promised())
}

func TestStalledReplicaAcknowledgesForCommitsButNotForWait(t *testing.T) {
	s := newStalledShard(t)
	s.commitWrites(t)
	end := s.primary.e.Stream.Offset()
	require.Equal(t, end, s.replica.e.Status().Promised)
	applied := commit.Goal{Level: commit.Applied, Offset: end, Replicas: 1}
	_, ended := s.primary.e.commits.Check(applied)
	require.False(t, ended)

	s.endRead()
	require.NoError(t, s.primary.e.commits.WaitFor(withinAMinute(t), applied))
	require.Eventually(t, func() bool { return s.replica.e.Promised() == 0 }, time.Minute, time.Millisecond)
	s.requireAllApplied(t)
	require.Zero(t, s.discards.Load())
}

func TestStoppedLinkAppliesWhatItHasAcknowledged(t *testing.T) {
	for name, stop := range map[string]func(*Engine){
		"promotion":  func(e *Engine) { e.Promote(nil) },
		"final save": func(e *Engine) { e.Freeze() },
		"another primary": func(e *Engine) {
			e.Follow("localhost", e.asReplica.currentLink().port, nil)
			e.Promote(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStalledShard(t)
			s.commitWrites(t)
			s.primary.stop()
			link := s.replica.e.asReplica.currentLink()
			var stopping sync.WaitGroup
			stopping.Go(func() { stop(s.replica.e) })
			<-link.ctx.Done()
			s.endRead()
			stopping.Wait()
			s.requireAllApplied(t)
		})
	}
}

func TestReadAheadIsBounded(t *testing.T) {
	s := newStalledShard(t)
	start, client, value := s.primary.e.Stream.Offset(), dial(t, s.primary.addr()), strings.Repeat("v", 1<<20)
	for range readAheadBytes/len(value) + 8 {
		require.Equal(t, "OK", client.do("SET", "k", value))
	}
	ahead := func() int64 { return s.replica.e.Promised() - start }
	require.Eventually(t, func() bool { return ahead() >= readAheadBytes }, time.Minute, time.Millisecond)
	require.Never(t, func() bool { return ahead() > readAheadBytes+4<<20 }, 20*applierStall, time.Millisecond)
	s.endRead()
	require.NoError(t, s.primary.awaitReply(withinAMinute(t)))
}

func TestDurableReplicaPromisesNothing(t *testing.T) {
	s := newStalledShard(t)
	s.durable.Store(true)
	require.Equal(t, "OK", dial(t, s.primary.addr()).do("SET", "k", "v"))
	require.Never(t, func() bool { return s.replica.e.Promised() != 0 }, 20*applierStall, time.Millisecond)
}

func TestReplicaThatCannotApplyAnAcknowledgedWriteResigns(t *testing.T) {
	s := newStalledShard(t)
	s.primary.saveGate.Store(new(make(chan struct{}))) // the repair must not discard the data
	s.commitWrites(t)
	var failing journal.Effects
	failing.Append(0, []byte("UNKNOWN"))
	s.primary.e.Stream.Append(&failing)
	require.NoError(t, s.primary.awaitReply(withinAMinute(t)))
	s.endRead()
	require.Eventually(t, func() bool { return s.replica.e.Promised() == 0 }, time.Minute, time.Millisecond)
	require.EqualValues(t, 1, s.discards.Load())
}
