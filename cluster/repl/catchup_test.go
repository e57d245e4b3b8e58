package repl

import (
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/integration/proc"
)

// gatedApplier stops a replica's stream while closed is set.
type gatedApplier struct {
	testDispatcher
	closed atomic.Pointer[chan struct{}]
}

func (g *gatedApplier) AwaitUnpaused(done <-chan struct{}) {
	if gate := g.closed.Load(); gate != nil {
		select {
		case <-*gate:
		case <-done:
		}
	}
}

func (g *gatedApplier) stop() (resume func()) {
	gate := make(chan struct{})
	g.closed.Store(&gate)
	return func() { close(gate) }
}

func gatedReplica(t *testing.T) (*testNode, *gatedApplier) {
	n, gate := freshNode(t, func(o *Options) { o.ServeStale = false }), &gatedApplier{}
	n.e.Attach(gate, n.apply)
	return n.start(), gate
}

func TestReplicaIsNotUpWhileItCatchesUp(t *testing.T) {
	p := newNode(t, withTail, func(o *Options) { o.MinReplicas, o.MinReplicasMaxLag = 1, time.Hour })
	r, gate := gatedReplica(t)
	road := proc.NewRoad(t, p.addr())
	c := follow(t, r, road.Port())
	up(t, r)
	road.Close()
	p.logged("lost")
	r.logged("lost")
	writeMegabytes(dial(t, p.addr()), 48) // more than the sockets hold
	resume := gate.stop()
	road.Open()
	proc.Await(t, "the stream resumes", func() bool { return r.e.Status().LinkUp })

	require.Equal(t, "down", r.field("master_link_status"))
	require.Equal(t, "1", r.field("master_sync_in_progress"))
	require.Contains(t, c.do("ROLE"), "sync")
	require.Contains(t, c.do("PSYNC", "?", "-1"), "NOMASTERLINK")
	require.True(t, r.e.Stale())
	require.True(t, r.e.Status().CatchingUp)
	require.Zero(t, p.e.GoodReplicas())
	require.Contains(t, p.field("slave0"), "state=send_bulk")

	resume()
	up(t, r)
	require.Equal(t, p.dump()["0/n"], r.dump()["0/n"])
	require.False(t, r.e.Stale())
	require.Equal(t, 1, p.e.GoodReplicas())
	require.Equal(t, "1", p.field("sync_full"))
}

func TestReplicaThatFallsBehindCatchesUpAgain(t *testing.T) {
	t.Parallel()
	p := newNode(t, func(o *Options) { o.Tail.Lagging, o.HardLimit = true, 40<<20 })
	r, gate := gatedReplica(t)
	follow(t, r, p.port)
	c := dial(t, p.addr())
	up(t, r)
	c.do("SET", "k", "v")
	proc.Await(t, "the first acknowledgement", func() bool { return p.e.Behind() == 0 })
	resume := gate.stop()
	for range 20 {
		writeMegabytes(c, 4)
		proc.Await(t, "the tail is written", func() bool { _, _, due := p.e.Stream.TrimTail(); return !due })
	}
	p.logged("bytes behind")
	resume()
	same(t, p, r)
	require.Equal(t, "1", p.field("sync_full"))
	require.Equal(t, "1", p.field("sync_partial_ok"))
}

func TestRoundsAreRemovedFromTheStream(t *testing.T) {
	l := newLink(newNode(t).e.asReplica, "", 0)
	l.rounds = true
	for wire, want := range map[string]struct {
		stream string
		behind bool
		err    error
	}{
		"=2\r\nab=4\r\n=0\r\n": {"ab=0\r\n", true, nil},
		"=1\r\na=0\r\n=1\r\n":  {"a=1\r\n", false, nil},
		"=-1\r\n":              {"", true, errStream},
		"*1\r\n":               {"", true, errStream},
	} {
		got, err := io.ReadAll(l.beginStream(iotest.OneByteReader(strings.NewReader(wire[2:])), []byte(wire[:2])))
		require.Equal(t, want.err, err, wire)
		require.Equal(t, want.stream, string(got))
		require.Equal(t, want.behind, l.status().Behind(), wire)
	}
}

func TestAppliedRoundShortensTheDowntime(t *testing.T) {
	l := newLinkIn(newNode(t).e.asReplica, "", 0, progress.Link{DataAsOf: 1})
	l.rounds = true
	_, err := io.ReadAll(l.beginStream(strings.NewReader("=1\r\na=2\r\nb"), nil))
	require.NoError(t, err)
	require.Greater(t, l.status().DataAsOf, int64(1))
}

func TestLoadedSnapshotOnlyShortensTheDowntime(t *testing.T) {
	const emptySnapshot, unfinishedRound = "$18\r\nREDIS0010\xff\x00\x00\x00\x00\x00\x00\x00\x00", "=100\r\n"
	downtimeAfterSync := func(downSince int64) int {
		r := freshNode(t)
		r.e.Follow("127.0.0.1", newFakePrimary(t, emptySnapshot+unfinishedRound), nil)
		r.e.asReplica.currentLink().update(func(s *progress.Link) { s.DataAsOf = downSince })
		r.start()
		r.logged("Connection with master lost")
		seconds, err := strconv.Atoi(r.field("master_link_down_since_seconds"))
		require.NoError(t, err)
		return seconds
	}
	require.Less(t, downtimeAfterSync(1), 3600)
	require.Equal(t, -1, downtimeAfterSync(0), "the link was never up")
}
