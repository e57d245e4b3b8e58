package feed_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

func TestMain(m *testing.M) { proc.Main(m) }

// follower applies the feed to a model: INCRBY changes a balance, and other effects are listed.
type follower struct {
	t        *testing.T
	source   feed.Cluster
	pos      feed.Position
	balances map[string]int
	others   []string
	until    feed.Tick // if set, later effects are ignored
}

func newFollower(t *testing.T, c *proc.Cluster) *follower {
	f := &follower{t: t, source: feed.Cluster{Seeds: c.Addrs(), Opts: new(session.Options)}, balances: map[string]int{}}
	require.NoError(t, feed.Register(t.Context(), f.source, "test"))
	f.pos = f.finalCut()
	return f
}

func (f *follower) finalCut() feed.Position {
	pos, err := feed.FinalCut(f.t.Context(), f.source)
	require.NoError(f.t, err)
	return pos
}

// follow reads with a new Reader until done holds. The balances must add up to 0 at every cut.
func (f *follower) follow(done func() bool) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), proc.Patience)
	defer cancel()
	var from feed.Position
	stored, _ := json.Marshal(f.pos)
	require.NoError(f.t, json.Unmarshal(stored, &from))
	r, err := feed.Open(ctx, f.source, from)
	require.NoError(f.t, err)
	defer r.Close()
	for !done() {
		if f.pos, err = r.Next(ctx, f.apply); err != nil {
			return err
		}
		sum := 0
		for balance := range maps.Values(f.balances) {
			sum += balance
		}
		require.Zero(f.t, sum, "at tick %d", f.pos.Tick)
		r.Ack(f.pos, f.pos.Tick)
	}
	return nil
}

func (f *follower) catchUp() error {
	now := feed.TickAt(time.Now())
	return f.follow(func() bool { return f.pos.Tick > now+2 }) // a cut moves the ticks ahead of the clock
}

func (f *follower) apply(e *feed.Effect) error {
	switch {
	case f.until != 0 && e.Tick > f.until:
	case e.Kind == feed.KeyGroups:
		f.others = append(f.others, fmt.Sprint(e.Groups.Lines()))
	case e.Kind == feed.Keyspace:
		f.others = append(f.others, fmt.Sprintf("%s %d", e.Argv[0], e.Slots.Len()))
	case string(e.Argv[0]) == "INCRBY":
		n, err := strconv.Atoi(string(e.Argv[2]))
		f.balances[string(e.Argv[1])] += n
		return err
	default:
		f.others = append(f.others, fmt.Sprintf("%s %d", e.Argv[0], e.Slot))
	}
	return nil
}

// transfer moves amounts between accounts until stop is called.
func transfer(t *testing.T, endpoint string, accounts int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(3 * time.Millisecond) {
				n := rand.N(1000)
				proc.Send(endpoint, client.Options{IOTimeout: proc.Patience}, []string{"MULTI"},
					proc.Words("INCRBY", rand.N(accounts), n), proc.Words("INCRBY", rand.N(accounts), -n), []string{"EXEC"})
			}
		})
	}
	return func() { cancel(); clients.Wait() }
}

func TestFeedFollowsFailoversAndShards(t *testing.T) {
	t.Parallel()
	const accounts = 30
	c, port := proc.NewCluster(t, "--cluster-node-timeout", "3000", "--repl-backlog-size", "16kb", "--repl-diskless-sync-delay", "0"), strconv.Itoa(proc.FreePort(t))
	a := c.NewNode("--cluster-endpoint-port", port).Start()
	others := c.StartNodes(2)
	b, drained := others[0], others[1]
	c.Create(0)
	c.AwaitReady()
	replica := c.Replicate(c.Join(c.NewNode().Start(), a), b)
	f := newFollower(t, c)
	stop := transfer(t, "127.0.0.1:"+port, accounts)
	require.NoError(t, f.catchUp())

	// The reader is away during three failovers and a move to a new shard.
	added := c.Join(c.NewNode().Start(), a)
	c.Failover(b, replica)
	c.Failover(replica, b)
	c.Tool("reshard", a.Addr(), "--from", b.ID, "--to", added.ID, "--slots", "3000", "--yes")
	c.AwaitReady()
	b.Kill()
	require.NoError(t, f.catchUp())

	// A shard without slots waits for the archive before it dissolves.
	own := drained.View(drained).Slots.Ranges()[0]
	drained.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", int(own.First), int(own.Last), "NODE", added.ID)
	drained.Await("the handoff", func() bool { return drained.View(drained).Slots.Empty() })
	require.False(t, drained.View(drained).Replica())
	require.NoError(t, f.follow(func() bool { return drained.View(drained).Replica() }))

	stop()
	end := f.finalCut()
	require.NoError(t, f.follow(func() bool { return f.pos.Tick >= end.Tick }))
	require.Empty(t, f.others, "copies of slots are not effects")
	require.Len(t, f.balances, accounts)
	for key, balance := range f.balances {
		require.Equal(t, strconv.Itoa(balance), proc.Text(proc.Send("127.0.0.1:"+port, client.Options{IOTimeout: proc.Patience}, []string{"GET", key})[0]))
	}
}

func TestFeedReadsWhatARestartedPrimaryLacksFromAReplica(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--repl-backlog-size", "16kb", "--repl-diskless-sync-delay", "0")
	a := c.StartNodes(3)[0]
	c.Create(0)
	c.AwaitReady()
	b := c.Replicate(c.Join(c.NewNode().Start(), a), a)
	f, key := newFollower(t, c), 0
	for own := a.View(a).Slots; !own.Has(slot.OfString(strconv.Itoa(key))); {
		key++
	}
	for _, forked := range []bool{false, true} {
		a.MustRetry("SET", key, strings.Repeat("v", 5<<20))
		if forked { // the restarted node will not know the reader's history
			c.Failover(a, b)
			a, b = b, a
		} else { // it will resume after the write
			b.Await("the write", func() bool { return b.Do("DBSIZE") == "1" })
			b.Must("SAVE")
		}
		b.Kill()
		a.MustRetry("APPEND", key, "v")
		b.Start()
		c.AwaitReplicating(b, a)
		c.AwaitReady()
		c.Failover(a, b)
		a, b, f.others = b, a, nil
		a.MustRetry("DEL", key)
		require.NoError(t, f.catchUp())
		require.Regexp(t, `^SET \d+,APPEND \d+,DEL \d+$`, strings.Join(f.others, ","))
	}
}

func TestFeedOfOneShard(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	n := c.StartNodes(1)[0]
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, slot.Count-1)
	c.AwaitReady()
	f := newFollower(t, c)
	require.ErrorContains(t, feed.Register(t.Context(), f.source, "second"), "another archive")
	require.Contains(t, n.Do("CLUSTER", "SETSLOT", 1, "MIGRATING", n.ID), "cluster reshard")
	n.Must("ACL", "SETUSER", "app", "on", ">p", "+cluster")
	require.Contains(t, proc.Text(n.Send(proc.Words("AUTH", "app", "p"), proc.Words("CLUSTER", "ARCHIVE", "STATUS"))[1]), "NOPERM")

	for _, command := range []string{"KEYGROUP ADD g job:", "SET job:1 v", "PUBLISH c m", "BITOP NOT job:2 job:1", "XGROUP CREATE job:3 g 0 MKSTREAM", "FLUSHALL"} {
		require.NoError(t, n.Send(strings.Fields(command))[0].Err())
	}
	base := f.finalCut()
	f.until = base.Tick // the reader skips that tick if it has no writes
	n.Must("SET", "later", 1)
	require.NoError(t, f.follow(func() bool { return f.pos.Tick >= base.Tick }))
	at := n.Must("CLUSTER", "KEYSLOT", "job:1")
	require.Equal(t, []string{"[g job:]", "SET " + at, "BITOP " + at, "XGROUP " + at, "FLUSHALL 16384"}, f.others)
	n.Must("CLUSTER", "ARCHIVE", "ACK", base.Archive, "another history", 1<<40, 0, 0, 0, "") // must free nothing
	require.Contains(t, c.Tool("status", n.Addr()), "Archive: test is ")

	_, err := feed.Cut(t.Context(), []feed.Primary{{Call: func(_ context.Context, argv ...string) (resp.Value, error) {
		return n.Send(proc.Words("SET", "k", 1), argv)[1], nil
	}}})
	require.ErrorContains(t, err, "has written")

	fill := func(megabytes int) {
		for range megabytes / 4 {
			n.Must("SET", "k", strings.Repeat("v", 4<<20))
		}
	}
	f.pos, f.others, f.until = f.finalCut(), nil, 0
	fill(40)
	n.Await("the tail", func() bool { return n.Number("repl_tail_bytes") > 0 })
	require.NoError(t, f.follow(func() bool { return n.Number("archive_retained_bytes") < 1<<20 && n.Number("repl_tail_bytes") == 0 }))
	require.Len(t, f.others, 10)

	n.Must("CONFIG", "SET", "repl-tail-size", "1mb")
	fill(40)
	n.AwaitInfo("archive_overflows", "1")
	require.ErrorContains(t, f.catchUp(), "repl-tail-size")

	f.pos = f.finalCut()
	n.Must("CLUSTER", "DELSLOTS", 1)
	require.ErrorContains(t, f.follow(func() bool { return false }), "reassigned")

	require.NoError(t, feed.Unregister(t.Context(), f.source, "test"))
	n.AwaitInfo("archive_retained_bytes", "0")
	require.Empty(t, n.Info("archive_id"))
}
