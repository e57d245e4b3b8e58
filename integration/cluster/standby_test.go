//go:build integration

package cluster

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/internal/s3test"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

var (
	standbyRate   = flag.Int("standby.rate", 500, "the writes a second of TestSwitchoverAndLoss")
	standbyRTT    = flag.Duration("standby.rtt", 0, "if set, it uses a bucket at this distance from the first cluster")
	standbyRounds = flag.Int("standby.rounds", 1, "the rounds of faults on a standby, and of killed promotions")
)

// site is a cluster with its tools. Its first node has the endpoint, and stays up.
type site struct {
	*archivedGrid
	env      []string
	follower *proc.Process
}

func newSites(t *testing.T, shardsOfA int) (a, b *site) {
	a, b = &site{archivedGrid: newArchivedGrid(t, shardsOfA)}, &site{archivedGrid: newArchivedGrid(t, 3)}
	b.dir = a.dir
	return a, b
}

func (s *site) entry() string { return s.Nodes[0].Addr() }

func (s *site) start(verb string, flags ...string) *proc.Process {
	p := proc.Prepare(s.T, proc.Words(s.env, proc.Binary(), "cluster", verb, s.entry(), s.dir, "--yes", flags)...)
	p.Start()
	return p
}

func (s *site) run(code int, verb string, flags ...string) string {
	p := s.start(verb, flags...)
	require.Equal(s.T, code, p.Code(proc.Patience), "%s", p.Out)
	return p.Out.String()
}

func (s *site) awaitFollower(text string, count int) {
	s.Await(text, func() bool { return s.follower.HasEnded() || strings.Count(s.follower.Out.String(), text) >= count })
	require.True(s.T, s.follower.Running())
}

func (s *site) startFollower(flags ...string) {
	s.follower = s.start("restore", append(flags, "--follow")...)
	s.awaitFollower("following", 1)
}

// awaitCopy requires that s gets exactly the data of active.
func (s *site) awaitCopy(active *site) {
	// The key must exist before the awaited cut. Later beats only keep the log advancing.
	active.Await("the first beat", func() bool { return active.send("SET beat 1")[0].Err() == nil })
	since := time.Now().Add(200 * time.Millisecond)
	s.AwaitAll("the standby catches up", func(n *proc.Node) bool {
		active.send("SET beat 1")
		return time.Since(since).Milliseconds() > int64(n.Number("standby_lag_ms")) && n.Info("standby_loading") == "0" && n.Info("standby_role") == "standby"
	})
	require.Equal(s.T, contentsOf(s.T.(*testing.T), active.Nodes...), contentsOf(s.T.(*testing.T), s.Nodes...))
}

func (s *site) requireReadOnly() {
	for _, line := range []string{
		"SET a 1", "SET b 1", "SET c 1", "MSET a 1 b 1", "FLUSHALL", "FUNCTION FLUSH", "BLPOP a 0", "EVAL redis.call('DEL',KEYS[1]) 1 a",
		"FT.CREATE refused SCHEMA t TEXT", "FT.DROPINDEX docs", "FT.DROPINDEX docs DD", "FT._RESTORE [] FLUSH",
	} {
		require.ErrorContains(s.T, s.send(line)[0].Err(), "against a standby cluster", line)
	}
	for _, n := range s.Running() {
		require.Equal(s.T, resp.ErrStandby, n.Reply("FLUSHALL").Err())
		require.Equal(s.T, resp.ErrStandby, n.Reply("FT.DROPINDEX", "docs", "DD").Err())
	}
}

// repeatUntilStopped calls f at most every interval.
func repeatUntilStopped(t *testing.T, interval time.Duration, f func()) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for ticks := time.Tick(interval); !stopped.Load(); <-ticks {
			f()
		}
	})
	stop = func() { stopped.Store(true); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func TestStandbyAppliesEachWriteOnce(t *testing.T) {
	quiet.Require(t) // it shortens the node timeout with CONFIG SET
	t.Parallel()
	a, b := newSites(t, 1+int(*importSeed+1)%2*2)
	primary, replica := b.Nodes[1], b.Replicate(b.Join(b.NewNode().Start(), b.Nodes[0]), b.Nodes[1])
	writes, r := slices.Concat(writesOfEveryType, writesAcrossSlots), rand.New(rand.NewPCG(*importSeed, 0))
	var budget atomic.Int64 // of random writes, which a busy machine replays more slowly than it makes them
	budget.Store(150)
	stop := repeatUntilStopped(t, 50*time.Millisecond, func() {
		lines := []string{"INCR a;INCR b;INCR c"}
		for len(lines) < 8 && budget.Add(-1) >= 0 {
			fill := strings.NewReplacer("(@", "(@", "@", []string{"a:", "b:", "{c}"}[r.IntN(3)], "#", strconv.Itoa(r.IntN(20)))
			lines = append(lines, fill.Replace(writes[r.IntN(len(writes))]+";INCR count#"))
		}
		a.send(strings.Join(lines, ";"))
	})
	a.must("FT.CREATE docs PREFIX 1 doc: SCHEMA t TEXT;FT.CREATE dropped SCHEMA t TEXT")
	a.follow()
	b.must("SET old 1;FT.CREATE old SCHEMA t TEXT;CONFIG SET cluster-node-timeout 3000")
	require.Contains(t, b.run(1, "restore", "--follow"), "not empty")
	b.startFollower("--flush")
	a.must("FT.DROPINDEX dropped;FT.ALIASADD live docs")
	a.must("KEYGROUP ADD b grouped:;MSET grouped:1 1 grouped:2 1;ACL SETUSER app on >secret")
	a.Nodes[0].Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	for round := range *standbyRounds {
		second, ends := b.start("restore", "--follow"), []string{b.entry(), primary.Addr()}
		b.AwaitHealthy(b.Nodes[0])
		budget.Store(300)
		b.Tool("reshard", b.entry(), "--from", ends[round%2], "--to", ends[1-round%2], "--slots", "3000", "--yes")
		b.Kill(primary)
		b.follower.Kill()
		replica.AwaitInfo("role", "master")
		b.Start(primary)
		b.AwaitReplicating(primary, replica)
		primary, replica, b.follower = replica, primary, second
		require.NotContains(t, second.Out.String(), "the base")
	}
	stop()
	a.must("HSET doc:1 t oak;HSET doc:2 t oak")
	b.awaitCopy(a)
	b.requireReadOnly()
	primary.Await("has the definitions", func() bool { return primary.Do("FT._DUMP") == a.Nodes[0].Do("FT._DUMP") })
	require.Contains(t, primary.Do("FT.SEARCH", "live", "oak", "NOCONTENT"), "2 doc:1 doc:2")
	require.Contains(t, primary.Do("FUNCTION", "LIST"), "one")
	require.Contains(t, primary.Do("ACL", "USERS"), "app")
	require.Contains(t, primary.Do("KEYGROUP", "LIST"), "grouped:")
	require.Contains(t, b.Tool("status", b.entry()), "Role: standby (read-only)")
	require.Contains(t, b.Nodes[2].Do("CLUSTER", "SETSLOT", 16383, "MIGRATING", primary.ID), "cluster reshard")

	added := b.NewNode().Start()
	b.Tool("add-node", added.Addr(), b.entry(), "--yes")
	b.Tool("reshard", b.entry(), "--from", b.entry(), "--to", added.Addr(), "--slots", "1000", "--yes")
	require.Contains(t, added.Do("FUNCTION", "LIST"), "one")

	b.Nodes[2].Must("SAVE") // the restart takes the shard back to this position
	a.send("INCR a;SWAPDB 0 1;INCR a")
	a.Nodes[0].Must("FLUSHDB")
	a.send("SWAPDB 0 1")
	b.awaitCopy(a)
	b.Kill(b.Nodes[2])
	b.Start(b.Nodes[2])
	b.awaitCopy(a)
	require.NotContains(t, b.follower.Out.String(), "the base")
}

func TestStandbyDeletesNothingByItself(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.Nodes[0].Must("DEBUG", "SET-ACTIVE-EXPIRE", 0)
	a.follow()
	b.startFollower()
	a.must("SET b 1 PX 50;MSET a 1 c 1")
	written := time.Now()
	a.Await("the TTL ends", func() bool { return time.Since(written).Milliseconds() > 50 })
	b.Nodes[0].AwaitReply("1", "DBSIZE")
	require.True(t, b.send("GET b")[0].IsNull())
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory", 1, "maxmemory-policy", "allkeys-lru")
	a.must("SET {b}2 1")
	b.Await("the standby says that it is full", func() bool { return strings.Contains(b.Nodes[1].Info("standby_problem"), "Raise maxmemory") })
	require.Contains(t, b.Nodes[0].Do("INFO", "health"), "health_write_error:OOM")
	require.Equal(t, "1", b.Nodes[0].Do("DBSIZE"))
	require.Contains(t, b.run(1, "promote", "--detach"), "different points")
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory", 0)
	a.must("SETRANGE {b}large 64000000 1")
	b.Nodes[0].AwaitReply("3", "DBSIZE")
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory", (b.Nodes[0].Number("used_memory")-b.Nodes[0].Number("mem_not_counted_for_evict"))/100*97)
	a.must("SET {b}2 3")
	b.Nodes[0].AwaitReply("3", "GET", "{b}2")
	require.NotContains(t, b.Nodes[0].Do("INFO", "health"), "OOM", "a standby that applies writes is healthy above maxmemory")
	require.NotContains(t, b.run(0, "promote", "--force", "--dry-run"), "will refuse writes")
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory-policy", "noeviction")
	require.Contains(t, b.run(0, "promote", "--force", "--dry-run"), "will refuse writes")
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	a.must("SET {b}2 2;DEL {b}large") // as a full cache evicts
	b.Nodes[0].AwaitReply("2", "DBSIZE")
	b.Nodes[0].Must("CONFIG", "SET", "maxmemory", 0)

	a.Kill(a.Nodes[2]) // loses its data, which is a gap
	a.Start(a.Nodes[2])
	var gap string
	b.Await("the standby refuses the empty shard", func() (found bool) {
		_, gap, found = strings.Cut(b.Nodes[1].Info("standby_problem"), "--accept-gap ")
		return found
	})
	require.Equal(t, "1", b.Nodes[2].Do("GET", "a"))
	b.run(0, "promote", "--detach", "--dry-run")
	accepting := b.start("restore", "--follow", "--accept-gap", gap)
	b.awaitCopy(a)
	accepting.Kill()
	a.Nodes[1].Must("SAVE") // a gap that keeps most keys needs no operator
	a.must("INCR c")
	b.Nodes[1].AwaitReply("2", "GET", "c")
	a.Kill(a.Nodes[1])
	a.Start(a.Nodes[1])
	b.awaitFollower("needs a new copy", 1)
	b.awaitCopy(a)
	b.follower.Kill()
	b.Kill(b.Nodes[1])
	b.Start(b.Nodes[1])
	b.requireReadOnly()
	require.Contains(t, b.run(1, "promote", "--force"), "has not loaded its base")
	b.startFollower("--flush")
	b.awaitCopy(a)
	b.run(0, "promote", "--detach", "--force")
	b.must("SET own 1")
	require.Equal(t, 1, b.follower.Code(proc.Patience), "--flush spares a detached cluster")
	a.must("SET own 2")
}

// useDistantBucket adds a round trip to each request of the tools of a.
func useDistantBucket(t *testing.T, a, b *site) {
	server := s3test.NewServer(t)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Addr})
	distant := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(*standbyRTT)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(distant.Close)
	a.env, b.env = s3test.Env(t, distant.Listener.Addr().String()), s3test.Env(t, server.Addr)
	a.dir, b.dir = "s3://"+s3test.Bucket+"/db", "s3://"+s3test.Bucket+"/db"
}

// tally sends a transaction over three shards to both clusters in turn. Its result counts the acknowledged ones, unless a write
// was lost or repeated, or both clusters were writable.
type tally struct {
	mu     sync.Mutex
	acked  []time.Time // guarded by mu
	faults []string    // guarded by mu
}

func (y *tally) run(t *testing.T, sites ...*site) (stop func()) {
	const perSecond = 20
	var fillers []string
	for i := range *standbyRate / perSecond {
		fillers = append(fillers, fmt.Sprint("INCR filler", i))
	}
	return repeatUntilStopped(t, time.Second/perSecond, func() {
		for _, s := range sites {
			replies := s.send("MULTI;INCR a;INCR b;INCR c;EXEC")
			if result := replies[len(replies)-1].Elems; len(result) == 3 {
				y.mu.Lock()
				y.acked = append(y.acked, time.Now())
				if slices.ContainsFunc(result, func(v resp.Value) bool { return v.Int != int64(len(y.acked)) }) {
					y.faults = append(y.faults, fmt.Sprint("transaction ", len(y.acked), " returned ", proc.Text(replies[len(replies)-1])))
				}
				y.mu.Unlock()
				s.send(strings.Join(fillers, ";"))
			}
		}
	})
}

// await waits for more transactions, and returns the longest interval between two since the given time.
func (y *tally) await(t *testing.T, since time.Time, count int) (longest time.Duration) {
	now := time.Now()
	proc.Await(t, "transactions succeed", func() bool {
		y.mu.Lock()
		defer y.mu.Unlock()
		require.Empty(t, y.faults)
		for i := len(y.acked) - 1; i > 0 && y.acked[i].After(since); i-- {
			longest = max(longest, y.acked[i].Sub(y.acked[i-1]))
		}
		return len(y.acked) >= count && y.acked[len(y.acked)-count].After(now)
	})
	return longest
}

func TestSwitchoverAndLoss(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	settle := 3
	if *standbyRTT > 0 {
		useDistantBucket(t, a, b)
		settle = 100 + rand.IntN(20)
	}
	var y tally
	a.archiver, a.follower = a.start("backup", "--follow", "--max-pause", "10s"), a.start("restore", "--follow")
	b.startFollower()
	b.archiver = b.start("backup", "--follow")
	stop := y.run(t, a, b)
	require.Contains(t, b.run(1, "promote"), "--from")
	blocked := make(chan []resp.Value, 1)
	go func() { blocked <- proc.Send(a.endpoint, client.Options{}, []string{"BLPOP", "{a}queue", "0"}) }()
	for round := range 2 * *standbyRounds {
		from, to := []*site{a, b}[round%2], []*site{b, a}[round%2]
		y.await(t, time.Now(), settle)
		from.must(fmt.Sprint("ACL SETUSER user", round, ";FT.CREATE index", round, " SCHEMA t TEXT"))
		began := time.Now()
		if round > 0 && *standbyRTT == 0 {
			killed := to.start("promote", "--from", from.entry())
			from.Nodes[0].AwaitInfo("standby_read_only", "1")
			time.Sleep(rand.N(600 * time.Millisecond))
			killed.Kill()
		}
		to.run(0, "promote", "--from", from.entry())
		t.Logf("switchover %d stopped writes for %v", round, y.await(t, began, 1))
		from.requireReadOnly()
		require.Contains(t, to.Nodes[1].Do("ACL", "USERS"), fmt.Sprint("user", round))
		require.Len(t, to.Nodes[0].MustReply("FT._LIST").Elems, round+1)
	}
	require.Equal(t, resp.ErrStandby, (<-blocked)[0].Err())
	stop()
	b.awaitCopy(a)
	require.Equal(t, 1, strings.Count(a.follower.Out.String()+b.follower.Out.String(), "loading the base of"))
	require.Equal(t, 1, strings.Count(a.archiver.Out.String()+b.archiver.Out.String(), "saved the base"))

	stop, began := y.run(t, a), time.Now()
	y.await(t, began, settle)
	t.Logf("%.0f writes a second", float64(settle**standbyRate/20)/time.Since(began).Seconds())
	a.archiver.Kill()
	a.Kill(a.Nodes...)
	stop()
	began = time.Now()
	b.run(0, "promote", "--force")
	b.must("SET promoted 1")
	counts := b.send("MGET a b c")[0].Texts()
	require.Len(t, slices.Compact(counts), 1, "no transaction is torn")
	kept, _ := strconv.Atoi(counts[0])
	t.Logf("writable after %v; lost %v of writes", time.Since(began), y.acked[len(y.acked)-1].Sub(y.acked[min(kept, len(y.acked))-1]))
}

func TestForcedPromotionFencesAndSaves(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(key.String()), 0o600))
	identity, encrypt := "--identity="+file, "--encrypt-to="+key.Recipient().String()
	a, b := newSites(t, 3)
	a.follow(encrypt)
	b.startFollower(identity)
	b.archiver = b.start("backup", "--follow", encrypt)

	a.archiver.Freeze()
	require.Regexp(t, "was cancelled|needs a running", b.run(1, "promote", identity, "--from", a.entry(), "--max-pause", "1s"))
	a.must("SET kept 1")
	a.archiver.Signal(syscall.SIGCONT)
	b.awaitCopy(a)
	require.Contains(t, b.run(1, "promote", "--from", a.entry(), "--timeout", "30s"), "--identity")

	a.archiver.Freeze()
	a.must("SET unarchived 1")
	b.run(0, "promote", identity, "--force")
	b.must("SET new 1")
	a.archiver.Signal(syscall.SIGCONT)
	a.awaitEvent("now refuses writes", 1)
	a.requireReadOnly()
	require.Contains(t, a.run(1, "promote", "--detach"), "is fenced")
	require.Contains(t, a.run(1, "promote", identity, "--from", b.entry()), "may have writes that the archive lacks")
	a.startFollower(identity)
	a.awaitCopy(b)

	saved, _ := filepath.Glob(filepath.Join(a.dir, "diverged", "*"))
	require.Len(t, saved, 1)
	require.Contains(t, a.Tool("verify-backup", saved[0], identity), "[OK] 3 keys")
	encrypted, err := os.ReadFile(filepath.Join(saved[0], "writes.aof.age"))
	require.NoError(t, err)
	plain, err := age.Decrypt(strings.NewReader(string(encrypted)), key)
	require.NoError(t, err)
	writes, _ := io.ReadAll(plain)
	require.Contains(t, string(writes), "unarchived")
	require.NotContains(t, string(writes), "kept")
	require.Contains(t, a.Tool("verify-backup", a.dir, identity), "Promotion: ")

	require.NotContains(t, a.run(0, "promote", identity, "--force", "--from", b.entry()), "keep clients away")
	b.requireReadOnly()
}

func TestAClusterThatLacksAShardIsFenced(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.follow()
	b.startFollower()
	a.Kill(a.Nodes[2])
	a.awaitEvent("waiting for shard", 1)
	a.archiver.Kill() // its successor has no complete tick to append
	a.archiver = a.start("backup", "--follow")
	a.awaitEvent("waiting for shard", 1)
	b.run(0, "promote", "--force")
	a.Nodes[1].AwaitInfo("standby_role", "fenced")
}

func TestASwitchoverChecksBothClustersBeforeTheSeal(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.must("ACL SETUSER limited on >secret ~* +@all -cluster|archive")
	a.follow()
	b.startFollower()
	require.Contains(t, b.run(1, "promote", "--from", a.entry(), "--user", "limited", "--pass", "secret"), "cluster|archive")
	a.must("SET a 1")

	a.archiver.Freeze()
	n := a.Nodes[0] // demote it directly, because promote refuses to once the archive lags
	demoted := fmt.Sprintf(`,"epoch":1,"copy":1,"generation":1,"state":"demoted","archive":%q}`, n.Info("archive_id"))
	n.Must("CLUSTER", "STANDBY", "ROLE", strings.Replace(n.Do("CLUSTER", "STANDBY", "ROLE", "{}"), "}", demoted, 1))
	stalled := b.start("promote", "--from", a.entry(), "--max-pause", "10m")
	b.Await("the switchover stalls", func() bool { return strings.Contains(stalled.Out.String(), "aiting for the archiver") })
	stalled.Freeze()
	a.archiver.Signal(syscall.SIGCONT)
	a.Await("the log has the last writes", func() bool {
		objects, _ := filepath.Glob(filepath.Join(a.dir, "log", "*", strings.Repeat("[0-9]", 12))) // not the temporary files
		last, _ := os.ReadFile(objects[len(objects)-1])
		return strings.Contains(string(last), `"final":1`)
	})
	a.archiver.Kill()
	require.Contains(t, a.run(1, "promote", "--detach"), "add --force")
	a.run(0, "promote", "--detach", "--force")
	stalled.Signal(syscall.SIGCONT)
	require.Equal(t, 1, stalled.Code(proc.Patience), "%s", stalled.Out)
	a.must("SET a 2")
	b.requireReadOnly()
}
