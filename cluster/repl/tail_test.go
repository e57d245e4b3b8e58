package repl

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func withTail(o *Options) { o.Tail = TailOptions{Lagging: true, Absent: true} }

// writeMegabytes includes a counter, so that a lost or repeated part of the stream shows in the data.
func writeMegabytes(c *client, n int) {
	for i := range 8 * n {
		c.do("SET", fmt.Sprint("k", i%5), fmt.Sprint(i, strings.Repeat("v", 128<<10)))
		c.do("INCR", "n")
	}
}

func (n *testNode) awaitTail(inUse bool) {
	n.t.Helper()
	require.Eventually(n.t, func() bool {
		_, _, due := n.e.Stream.TrimTail()
		return !due && n.e.asPrimary.tail.queue.size() > 0 == inUse
	}, time.Minute, time.Millisecond)
}

// faultyFile calls write in place of WriteAt.
type faultyFile struct {
	queueFile
	write func(f queueFile, p []byte, at int64) (int, error)
}

func (f faultyFile) WriteAt(p []byte, at int64) (int, error) { return f.write(f.queueFile, p, at) }

func TestDisconnectedReplicaResumesFromTheTail(t *testing.T) {
	for name, test := range map[string]struct {
		option  nodeOption
		write   func(f queueFile, p []byte, at int64) (int, error)
		disk    func(used int64) diskSpace
		before  string // logged while the replica is away
		after   string
		resumes bool
	}{
		"healthy":    {before: "Keeping the replication tail", resumes: true},
		"size limit": {option: func(o *Options) { o.Tail.MaxBytes = 1 << 20 }, before: "No longer keeping"},
		"time limit": {option: func(o *Options) { o.BacklogTTL = 200 * time.Millisecond }, before: "No longer keeping"},
		"disk fills": {disk: func(used int64) diskSpace { return diskSpace{spare: 1<<30 - 1000*used} }, before: "nearly full"},
		"read-only":  {write: func(queueFile, []byte, int64) (int, error) { return 0, syscall.EROFS }, before: "No longer keeping"},
		"damaged": {before: "Keeping the replication tail", after: "checksum mismatch", write: func(f queueFile, p []byte, at int64) (int, error) {
			return f.WriteAt([]byte(strings.Replace(string(p), "v", "w", 1)), at)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opts := []nodeOption{withTail}
			if test.option != nil {
				opts = append(opts, test.option)
			}
			p, r := freshNode(t, opts...), newNode(t)
			if create := p.e.asPrimary.tail.queue.create; test.write != nil {
				p.e.asPrimary.tail.queue.create = func() (queueFile, error) {
					f, err := create()
					return faultyFile{f, test.write}, err
				}
			}
			if test.disk != nil {
				p.e.asPrimary.tail.budget = func(used int64) (tailBudget, error) { return TailOptions{}.budget(test.disk(used), used, 0), nil }
			}
			road, c := proc.NewRoad(t, p.start().addr()), dial(t, p.addr())
			follow(t, r, road.Port())
			p.logged("succeeded")
			same(t, p, r)
			road.Close()
			writeMegabytes(c, 8)
			p.logged(test.before)
			p.awaitTail(test.resumes || test.after != "")
			require.Less(t, p.e.Stream.HeldBytes(), int64(3<<20))
			names, _ := os.ReadDir(p.e.Options().TempDir)
			require.Empty(t, names)
			road.Open()
			p.logged(test.after)
			up(t, r)
			same(t, p, r)
			require.Equal(t, test.resumes, p.field("sync_full") == "1")
			p.awaitTail(false)
		})
	}
}

func TestWritesDuringAFullSyncWaitInTheTail(t *testing.T) {
	p, r := freshNode(t, withTail, func(o *Options) { o.HardLimit = 40 << 20 }), newNode(t)
	saved, written := make(chan struct{}, 1), make(chan struct{})
	p.storage.save = func(ctx context.Context, w io.Writer, req SaveRequest) error {
		err := p.save(ctx, w, req)
		saved <- struct{}{}
		select {
		case <-written:
		case <-ctx.Done():
		}
		return err
	}
	follow(t, r, p.start().port)
	<-saved
	c := dial(t, p.addr())
	for _, megabytes := range []int{36, 6, 6} {
		writeMegabytes(c, megabytes)
		p.awaitTail(true)
	}
	close(written)
	same(t, p, r)
	require.Equal(t, "1", p.field("sync_full"))
	p.awaitTail(false)
}

func TestPromotedNodeKeepsTheTailForItsFormerPrimary(t *testing.T) {
	a, b := newNode(t, quiet, withTail), newNode(t, quiet, withTail)
	writeMegabytes(dial(t, a.addr()), 4)
	c := follow(t, b, a.port)
	same(t, a, b)
	c.do("REPLICAOF", "NO", "ONE")
	a.logged("lost")
	writeMegabytes(c, 6)
	b.awaitTail(true)
	follow(t, a, b.port)
	same(t, b, a)
	require.Equal(t, "0", b.field("sync_full"))
	b.awaitTail(false)
	require.False(t, a.has("Keeping the replication tail"), "neither without replicas nor after the demotion")
}

func TestTailBudget(t *testing.T) {
	const gb = 1 << 30
	for name, test := range map[string]struct {
		options                TailOptions
		disk                   diskSpace
		used, data, grow, keep int64
	}{
		"little data":      {disk: diskSpace{spare: 100 * gb}, grow: 4 * gb, keep: 100 * gb},
		"much data":        {disk: diskSpace{spare: 100 * gb}, data: 5 * gb, grow: 40 * gb, keep: 100 * gb},
		"configured":       {options: TailOptions{MaxBytes: gb}, disk: diskSpace{spare: 100 * gb}, grow: gb, keep: 100 * gb},
		"room for a save":  {options: TailOptions{Persists: true}, disk: diskSpace{spare: 8 * gb}, used: gb, data: 5 * gb, grow: 2 * gb, keep: 9 * gb},
		"no room for both": {options: TailOptions{Persists: true}, disk: diskSpace{spare: 3 * gb}, used: gb, data: 5 * gb, keep: 4 * gb},
		"tmpfs":            {disk: diskSpace{spare: 100 * gb, inMemory: true}, grow: memoryTailLimit, keep: 100 * gb},
	} {
		b := test.options.budget(test.disk, test.used, test.data)
		require.Equal(t, [2]int64{test.grow, test.keep}, [2]int64{b.grow, b.keep}, name)
	}
}

func TestAbsentReplicaIsRecognizedAtANewAddress(t *testing.T) {
	p, moved, away := newNode(t, withTail), newNode(t), newNode(t)
	awaitAbsent := func(count int) {
		proc.Await(t, fmt.Sprint(count, " absent replicas"), func() bool {
			p.e.asPrimary.mu.Lock()
			defer p.e.asPrimary.mu.Unlock()
			p.e.asPrimary.reviewHoldsLocked()
			return len(p.e.asPrimary.absent.list) == count
		})
	}
	roads := map[*testNode]*proc.Road{}
	for _, r := range []*testNode{away, moved} {
		roads[r] = proc.NewRoad(t, p.addr())
		follow(t, r, roads[r].Port()) // a new replica replaces no absent one
		c := dial(t, p.addr())
		writeMegabytes(c, 3)
		c.do("WAIT", "1", "0")
		roads[r].Close()
		awaitAbsent(len(roads))
	}
	for i, r := range []*testNode{moved, away} {
		o := r.e.Options()
		o.AnnounceIP = "127.0.0.2"
		require.NoError(t, r.e.Configure(o))
		roads[r].Open()
		awaitAbsent(1 - i)
		same(t, p, r)
	}
	require.Equal(t, "2", p.field("sync_full"))
}

func TestTailEndsWhenAFullSyncIsCheaper(t *testing.T) {
	p, r := newNode(t, withTail), newNode(t)
	follow(t, r, p.port)
	up(t, r)
	r.stop()
	for c, i := dial(t, p.addr()), 0; i < 2; i++ {
		writeMegabytes(c, 33)
		p.awaitTail(i == 0)
	}
	p.logged("a full sync is cheaper")
}

func TestBriefTailStaysInMemory(t *testing.T) {
	p, r := newNode(t, func(o *Options) { o.Tail = TailOptions{Lagging: true, Brief: true} }), newNode(t)
	road, c := proc.NewRoad(t, p.addr()), dial(t, p.addr())
	follow(t, r, road.Port())
	for _, missed := range []struct {
		megabytes int
		fullSyncs string
	}{{8, "1"}, {briefTailLimit>>20 + 1, "2"}} {
		up(t, r)
		same(t, p, r)
		proc.Await(t, "the replica is online", func() bool { return strings.Contains(p.field("slave0"), "online") })
		road.Close()
		proc.Await(t, "the replica is gone", func() bool { return p.field("connected_slaves") == "0" })
		writeMegabytes(c, missed.megabytes)
		if missed.fullSyncs == "2" {
			proc.Await(t, "the stream is freed", func() bool { return p.e.Stream.HeldBytes() < 3<<20 })
		}
		road.Open()
		up(t, r)
		same(t, p, r)
		require.Equal(t, missed.fullSyncs, p.field("sync_full"))
	}
	require.Zero(t, p.e.asPrimary.tail.written.Load())
}
