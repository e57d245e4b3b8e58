//go:build integration

package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

// Four ways a replica becomes primary by order. The plain one loses nothing under load.
func TestManualFailovers(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "2000")
	g.formOurs(1)
	a, b := g.Nodes[0], g.Nodes[3]
	key := ownedKey(t, a)
	tag := "{" + key + "}"

	client := g.client()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var wg sync.WaitGroup
	var acked [4]atomic.Int64 // writer i counts up in its own key
	for i := range acked {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for n := int64(1); ctx.Err() == nil; n++ {
				for client.Set(context.Background(), fmt.Sprint(tag, i), n, 0).Err() != nil && ctx.Err() == nil {
				}
				if ctx.Err() == nil {
					acked[i].Store(n)
				}
			}
		}()
	}
	swap := func(from, to *proc.Node, how ...any) time.Duration {
		began := time.Now()
		require.Equal(t, "OK", to.Do(append([]any{"CLUSTER", "FAILOVER"}, how...)...))
		to.Await(fmt.Sprint("leads after FAILOVER ", how), func() bool { return to.Info("role") == "master" && to.ClusterInfo("cluster_state") == "ok" })
		took := time.Since(began)
		from.Await("follows", func() bool { return from.Info("role") == "slave" && from.Info("master_link_status") == "up" })
		return took
	}
	for round := range 4 {
		from, to := a, b
		if round%2 == 1 {
			from, to = b, a
		}
		seen := [len(acked)]int64{}
		for i := range acked {
			seen[i] = acked[i].Load()
		}
		to.Await("writes flow", func() bool { return acked[0].Load() > seen[0]+20 })
		t.Logf("plain: %v", swap(from, to).Round(time.Millisecond))
	}
	stop()
	wg.Wait()
	for i := range acked {
		got, err := client.Get(context.Background(), fmt.Sprint(tag, i)).Int64()
		require.NoError(t, err)
		assert.GreaterOrEqual(t, got, acked[i].Load(), "an acknowledged write was lost")
	}
	assert.Equal(t, "-ERR You should send CLUSTER FAILOVER to a replica", a.Do("CLUSTER", "FAILOVER"))

	t.Logf("FORCE: %v", swap(a, b, "FORCE").Round(time.Millisecond))
	t.Logf("TAKEOVER: %v", swap(b, a, "TAKEOVER").Round(time.Millisecond))

	// What a forced failover leaves out of the set is taken in again, so the shard is safe at once.
	a.Await("in the record again", func() bool { return a.ClusterInfo("in_sync") == "2" })
	a.Signal(19)
	defer a.Signal(18)
	b.Await("elected by itself", func() bool { return b.Info("role") == "master" })
}

// A primary that loses its last replica gets one from a shard that has two (S12).
func TestReplicaMigration(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 7, "--cluster-node-timeout", "1000")
	g.formOurs(1) // three primaries, four replicas: the first shard has two
	var rich, poor *proc.Node
	for _, p := range g.Nodes[:3] {
		switch p.Info("connected_slaves") {
		case "2":
			rich = p
		case "1":
			poor = p
		}
	}
	require.NotNil(t, rich)
	require.NotNil(t, poor)
	last := g.ReplicaOf(poor)
	poor.Await("known to have had a replica", func() bool { return poor.Info("connected_slaves") == "1" })
	last.Kill()
	poor.Await("has a replica again", func() bool { return poor.Info("connected_slaves") == "1" && rich.Info("connected_slaves") == "1" })
	last.Start()
	last.Await("comes back to its primary", func() bool { return last.Info("master_port") == strconv.Itoa(poor.Port) })
}

// What redis-cli --cluster does to a running cluster: add nodes, move slots, take nodes away.
func TestGrowAndShrink(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 5, "--cluster-node-timeout", "2000")
	three := g.first(3)
	three.formCLI(0)
	fourth, replica := g.Nodes[3], g.Nodes[4]
	door := g.Nodes[0].Addr()

	g.MustRun("redis-cli", "--cluster", "add-node", fourth.Addr(), door)
	fourth.Await("all know it", func() bool {
		return g.Nodes[2].ClusterInfo("cluster_known_nodes") == "4" && fourth.ClusterInfo("cluster_state") == "ok"
	})
	g.MustRun("redis-cli", "--cluster", "add-node", replica.Addr(), door, "--cluster-slave", "--cluster-master-id", fourth.ID)
	replica.Await("follows the fourth", func() bool { return replica.Info("master_port") == strconv.Itoa(fourth.Port) })

	began := time.Now()
	g.MustRun("redis-cli", "--cluster", "reshard", door, "--cluster-from", g.Nodes[0].ID, "--cluster-to", fourth.ID, "--cluster-slots", "20", "--cluster-yes")
	t.Logf("20 empty slots moved in %v", time.Since(began).Round(time.Millisecond))
	out := g.MustRun("redis-cli", "--cluster", "check", door)
	assert.Contains(t, out, "[OK] All nodes agree about slots configuration.")
	assert.Contains(t, out, "[OK] All 16384 slots covered.")
	assert.NotContains(t, out, "WARNING")
	key := ownedKey(t, fourth)
	require.Equal(t, "OK", fourth.Do("SET", key, "v"))

	// Back again, key by key: the key goes first, for SETSLOT refuses to give a slot away that has keys.
	require.Equal(t, "1", fourth.Do("DEL", key))
	g.MustRun("redis-cli", "--cluster", "reshard", door, "--cluster-from", fourth.ID, "--cluster-to", g.Nodes[0].ID, "--cluster-slots", "20", "--cluster-yes")
	fourth.Await("a primary without slots follows whoever took the last one", func() bool { return fourth.Info("role") == "slave" })

	gone := fourth.ID
	g.MustRun("redis-cli", "--cluster", "del-node", door, replica.ID)
	g.MustRun("redis-cli", "--cluster", "del-node", door, gone)
	proc.AwaitEach(g.Nodes[:3], "three again", func(n *proc.Node) bool { return n.ClusterInfo("cluster_known_nodes") == "3" })
	proc.Throughout(time.Second, func() { // FORGET bans for a minute: gossip must not bring it back
		assert.Equal(t, "3", g.Nodes[1].ClusterInfo("cluster_known_nodes"))
	})
	assert.Equal(t, "-ERR Unknown node "+strings.Repeat("0", 40), g.Nodes[1].Do("CLUSTER", "FORGET", strings.Repeat("0", 40)))
	assert.Equal(t, "OK", g.Nodes[1].Do("CLUSTER", "FORGET", gone), "forgotten already")
	assert.Equal(t, "1", fourth.ClusterInfo("cluster_known_nodes"), "RESET SOFT came with del-node")
	assert.Equal(t, gone, fourth.Must("CLUSTER", "MYID"))

	// HARD gives a new id; the node may join again at once.
	require.Equal(t, "OK", fourth.Do("CLUSTER", "RESET", "HARD"))
	assert.NotEqual(t, gone, fourth.Must("CLUSTER", "MYID"))
	assert.Equal(t, "0", fourth.ClusterInfo("cluster_current_epoch"))
	g.MustRun("redis-cli", "--cluster", "add-node", fourth.Addr(), door)
	fourth.Await("in again", func() bool {
		return fourth.ClusterInfo("cluster_known_nodes") == "4" && fourth.ClusterInfo("cluster_state") == "ok"
	})
	require.Equal(t, "OK", g.Nodes[0].Do("SET", ownedKey(t, g.Nodes[0]), "v"))
	assert.Equal(t, "-ERR CLUSTER RESET can't be called with master nodes containing keys", g.Nodes[0].Do("CLUSTER", "RESET"))
}

// An open slot: ASK, ASKING, TRYAGAIN, and the end of the migration.
func TestOpenSlot(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", "2000")
	g.formOurs(0)
	src, dst := g.Nodes[0], g.Nodes[1]
	key := ownedKey(t, src)
	other := "{" + key + "}other"
	slot := src.Do("CLUSTER", "KEYSLOT", key)
	require.Equal(t, "OK", src.Do("SET", key, "v"))
	require.Equal(t, "OK", dst.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", src.ID))
	require.Equal(t, "OK", src.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", dst.ID))

	assert.Equal(t, "v", src.Do("GET", key))
	ask := "-ASK " + slot + " " + dst.Addr()
	assert.Equal(t, ask, src.Do("GET", other))
	assert.Equal(t, "-TRYAGAIN Multiple keys request during rehashing of slot", src.Do("MGET", key, other))
	assert.Equal(t, "-MOVED "+slot+" "+src.Addr(), dst.Do("GET", other))

	c := dial(dst)
	defer c.Close()
	ctx := context.Background()
	require.NoError(t, c.Do(ctx, "ASKING").Err())
	require.NoError(t, c.Do(ctx, "SET", other, "w").Err())
	assert.ErrorContains(t, c.Do(ctx, "GET", other).Err(), "MOVED", "ASKING is for one command")
	require.NoError(t, c.Do(ctx, "ASKING").Err())
	assert.ErrorContains(t, c.Do(ctx, "MGET", key, other).Err(), "TRYAGAIN")

	// Marks outlive a kill -9.
	require.Equal(t, "OK", src.Do("SAVE"))
	src.Kill()
	src.Start()
	src.Await("serves again", func() bool { return strings.HasPrefix(src.Do("GET", other), "-ASK") })
	assert.Contains(t, src.Do("CLUSTER", "NODES"), "["+slot+"->-"+dst.ID+"]")

	require.Equal(t, "OK", src.Do("SET", key, "v2"))
	assert.Equal(t, "-ERR Can't assign hashslot "+slot+" to a different node while I still hold keys for this hash slot.",
		src.Do("CLUSTER", "SETSLOT", slot, "NODE", dst.ID))
	require.Equal(t, "1", src.Do("DEL", key))
	require.Equal(t, "OK", dst.Do("CLUSTER", "SETSLOT", slot, "NODE", dst.ID))
	require.Equal(t, "OK", src.Do("CLUSTER", "SETSLOT", slot, "NODE", dst.ID))
	require.Equal(t, "OK", g.Nodes[2].Do("CLUSTER", "SETSLOT", slot, "NODE", dst.ID))
	assert.Equal(t, "w", dst.Do("GET", other))
	for _, n := range []*proc.Node{src, g.Nodes[2]} {
		assert.Equal(t, "-MOVED "+slot+" "+dst.Addr(), n.Do("GET", other))
		assert.NotContains(t, n.Do("CLUSTER", "NODES"), "["+slot)
	}
}

// What nodes announce is what others see, also when it changes while they run.
func TestAnnounced(t *testing.T) {
	quiet.Require(t) // it shortens the node timeout with CONFIG SET
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", forever)
	g.formOurs(0)
	n := g.Nodes[0]
	set := func(name, value string) { t.Helper(); require.Equal(t, "OK", n.Do("CONFIG", "SET", name, value)) }
	shown := func(what string) {
		t.Helper()
		assert.Contains(t, n.Do("CLUSTER", "NODES"), what, "here at once")
		proc.AwaitEach(g.Nodes[1:], what, func(o *proc.Node) bool { return strings.Contains(o.Do("CLUSTER", "NODES"), what) })
	}
	key := ownedKey(t, n)
	slot := n.Do("CLUSTER", "KEYSLOT", key)
	set("cluster-announce-hostname", "db-1.example.org")
	shown(fmt.Sprintf("127.0.0.1:%d@%d,db-1.example.org ", n.Port, n.Port+10000))
	assert.Equal(t, fmt.Sprintf("-MOVED %s 127.0.0.1:%d", slot, n.Port), g.Nodes[1].Do("GET", key))
	require.Equal(t, "OK", g.Nodes[1].Do("CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname"))
	assert.Equal(t, fmt.Sprintf("-MOVED %s db-1.example.org:%d", slot, n.Port), g.Nodes[1].Do("GET", key))
	set("cluster-announce-hostname", "")
	assert.Equal(t, "-ERR CONFIG SET failed (possibly related to argument 'cluster-announce-hostname') - Hostnames may only contain alphanumeric characters, hyphens or dots",
		n.Do("CONFIG", "SET", "cluster-announce-hostname", "no host"))

	set("cluster-announce-port", "4711")
	shown(fmt.Sprintf("127.0.0.1:4711@%d ", n.Port+10000))
	set("cluster-announce-port", "0")
	shown(fmt.Sprintf("127.0.0.1:%d@%d ", n.Port, n.Port+10000))
	proc.AwaitEach(g.Nodes, "ok all the time", func(o *proc.Node) bool { return o.ClusterInfo("cluster_state") == "ok" })

	// The node timeout changes on the fly: failure is seen after the new one.
	for _, o := range g.Nodes {
		require.Equal(t, "OK", o.Do("CONFIG", "SET", "cluster-node-timeout", "500"))
	}
	n.Await("serves", func() bool { return n.Do("SET", key, "v") == "OK" })
	n.Signal(19)
	proc.AwaitEach(g.Nodes[1:], "failed after half a second", func(o *proc.Node) bool { return o.ClusterInfo("cluster_state") == "fail" })
	n.Signal(18)
	proc.AwaitEach(g.Nodes, "back", func(o *proc.Node) bool { return o.ClusterInfo("cluster_state") == "ok" })
}

// A cluster behind a password and a bus secret: replicas log in with masterauth; a node with
// another secret gets in nowhere.
func TestPasswordAndBusSecret(t *testing.T) {
	t.Parallel()
	secret := "a bus secret that is long enough"
	g := &grid{proc.NewCluster(t, "--cluster-node-timeout", "2000", "--requirepass", "pw", "--masterauth", "pw", "--cluster-bus-secret", secret)}
	g.Client.Password = "pw"
	g.StartNodes(6)
	g.CreateWithRedisCLI(1, "-a", "pw", "--no-auth-warning")
	g.AwaitReady()
	key := ownedKey(t, g.Nodes[0])
	require.Equal(t, "OK", g.Nodes[0].Do("SET", key, "v"))
	for _, n := range g.Nodes {
		assert.NotContains(t, n.Out.String(), "no authentication")
	}
	victim, heir := g.Nodes[0], g.ReplicaOf(g.Nodes[0])
	victim.Kill()
	heir.Await("took over", func() bool { return heir.Do("GET", key) == "v" })

	for _, other := range [][]string{{"--cluster-bus-secret", "another secret that is long enough"}, {}} {
		stranger := proc.NewNode(t, append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", "1000"}, other...)...).Start()
		require.Equal(t, "OK", stranger.Do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(heir.Port)))
		stranger.Await("the handshake ends without success", func() bool {
			return !strings.Contains(stranger.Do("CLUSTER", "NODES"), "handshake")
		})
		assert.Equal(t, "1", stranger.ClusterInfo("cluster_known_nodes"))
		assert.Equal(t, "6", heir.ClusterInfo("cluster_known_nodes"))
		stranger.Kill()
	}
}

// Everything over IPv6.
func TestIPv6(t *testing.T) {
	t.Parallel()
	if l, err := net.Listen("tcp", "[::1]:0"); err != nil {
		t.Skip("no IPv6 loopback")
	} else {
		l.Close()
	}
	g := newGrid(t, 0, "--cluster-node-timeout", "2000")
	for range 3 {
		p := g.NewNode()
		p.Host = "::1"
		p.Start()
	}
	g.formOurs(0) // redis-cli 7.0 cannot read [::1]:port
	key := ownedKey(t, g.Nodes[2])
	require.Equal(t, "OK", g.Nodes[2].Do("SET", key, "v"))
	assert.Equal(t, fmt.Sprintf("-MOVED %s ::1:%d", g.Nodes[0].Do("CLUSTER", "KEYSLOT", key), g.Nodes[2].Port), g.Nodes[0].Do("GET", key))
	assert.Equal(t, "v", strings.TrimSpace(g.MustRun("redis-cli", "-h", "::1", "-p", strconv.Itoa(g.Nodes[0].Port), "-c", "GET", key)))
}
