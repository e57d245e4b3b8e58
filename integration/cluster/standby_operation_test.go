//go:build integration

package cluster

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var busyLoops = flag.Int("standby.busy", 0, "the busy loops that run beside TestANewStandbyIsBackedUpWithoutAStall")

// Each wait fails after proc.Patience. Repeat the test with -count.
func TestANewStandbyIsBackedUpWithoutAStall(t *testing.T) {
	t.Parallel()
	for range *busyLoops {
		proc.Prepare(t, "sh", "-c", "while :; do :; done").Start()
	}
	a, b := newSites(t, 3)
	stop := repeatUntilStopped(t, 10*time.Millisecond, func() { a.send("INCR a;INCR b;INCR c") })
	began := time.Now()
	a.follow()
	b.startFollower()
	following := time.Now()
	for range 3 {
		t.Log(b.Tool("backup", b.entry(), t.TempDir(), "--max-pause", "10s"))
	}
	t.Logf("following after %v, backed up three times after another %v", following.Sub(began).Round(time.Millisecond), time.Since(following).Round(time.Millisecond))
	stop()
	b.awaitCopy(a)
}

func TestStatusAndPromoteNameDifferingSettings(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	a.follow()
	b.startFollower()
	a.must("CONFIG SET maxmemory-policy allkeys-lru") // after the base
	b.awaitFollower("on the standby", 1)
	b.awaitCopy(a)
	b.follower.Kill()
	for _, n := range b.Nodes {
		n.Must("CLUSTER", "STANDBY", "SETTINGS", "")
	}
	b.startFollower()
	b.Await("status names the setting", func() bool { return strings.Contains(b.Tool("status", b.entry()), "shared settings: maxmemory-policy") })

	const warning = `setting "maxmemory-policy" is "noeviction" on the standby, and "allkeys-lru" on the active cluster`
	require.Contains(t, b.run(0, "promote", "--force", "--dry-run"), warning)
	b.must("CONFIG SET timeout 900")
	require.Regexp(t, `(?s)`+warning+`.*setting "timeout"`, b.run(0, "promote", "--from", a.entry()))
}

func TestToolsStartAgainWithoutTheirEntryNode(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	spare := b.Replicate(b.Join(b.NewNode().Start(), b.Nodes[0]), b.Nodes[0])
	start := func(verb string, entry *proc.Node, awaited string) *proc.Process {
		p := proc.Prepare(t, proc.Binary(), "cluster", verb, entry.Addr(), a.dir, "--follow", "--yes")
		p.Start()
		proc.Await(t, awaited, func() bool { return p.HasEnded() || strings.Contains(p.Out.String(), awaited) })
		require.True(t, p.Running(), "%s", p.Out)
		return p
	}
	a.follow()
	start("restore", spare, "following").Kill()
	a.archiver.Kill()
	start("backup", a.Nodes[2], "archiving").Kill()

	a.Nodes[2].MustRetry("CLUSTER", "RESET", "HARD") // like a new machine at the old address
	spare.Kill()
	start("backup", a.Nodes[2], "archiving")
	start("restore", spare, "following")
	a.must("SET later 1")
	b.Await("the write arrives", func() bool { return b.send("GET later")[0].Text() == "1" })
}

func TestCheckWarnsOfAnArchiverThatCannotStart(t *testing.T) {
	t.Parallel()
	g := newArchivedGrid(t, 3)
	file := filepath.Join(g.dir, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	repeatUntilStopped(t, time.Second, func() { // as systemd does
		_, _ = proc.Run(proc.Binary(), "cluster", "backup", g.Nodes[0].Addr(), file, "--follow")
	})
	g.Await("the nodes show the failure", func() bool { return g.Nodes[0].Info("archive_problem") != "" })
	require.Contains(t, g.Tool("check", g.Nodes[0].Addr()), "the archiver keeps failing: the archive cannot be written")
}

func TestALargerStandbyKeepsItsMaxmemory(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 3)}, &site{archivedGrid: newArchivedGrid(t, 1)}
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identity := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(identity, []byte(key.String()), 0o600))
	b.dir = a.dir
	a.must("CONFIG SET maxmemory 16mb;FT.CREATE docs SCHEMA t TEXT")
	a.writeKeys("k", 180, 100_000)
	a.follow("--encrypt-to", key.Recipient().String())

	b.configure("CONFIG SET maxmemory 16mb")
	b.follower = b.start("restore", "--follow", "--settings", "--identity", identity)
	b.awaitFollower("add --ignore-capacity", 2) // in the plan, and in a retry
	requireNoRereading(b)
	b.configure("CONFIG SET maxmemory 200mb")
	b.awaitFollower("keys do not fit", 1)
	b.awaitCopy(a)
	a.must("CONFIG SET maxmemory 100mb")
	b.awaitFollower("fewer shards", 1)
	b.Await("status names the setting", func() bool { return strings.Contains(b.Tool("status", b.entry()), "shared settings: maxmemory") })

	b.follower.Kill()
	a.must("CONFIG SET maxmemory 17mb;SET last 1")
	a.awaitArchived()
	require.Contains(t, b.run(1, "promote", "--force", "--dry-run"), "--identity")
	b.run(0, "promote", "--from", a.entry(), "--settings", "--identity", identity)
	require.Equal(t, 200<<20, b.Nodes[0].Number("maxmemory"))
	require.Equal(t, "1", b.Nodes[0].Do("GET", "last"))
}

func TestAStandbyTakesTheLowerLimitOfACacheAfterItsEvictions(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 1)}, &site{archivedGrid: newArchivedGrid(t, 1)}
	b.dir = a.dir
	lowerLimit := func() {
		a.Nodes[0].Must("CONFIG", "SET", "maxmemory-policy", "volatile-lru") // not shared, so the log gets only the evictions
		b.Await("the lower limit", func() bool { return b.Nodes[0].Number("maxmemory") == a.Nodes[0].Number("maxmemory") })
		a.Nodes[0].Must("CONFIG", "SET", "maxmemory-policy", "noeviction")
	}
	a.must("CONFIG SET maxmemory 80mb")
	for i := range 500 {
		a.Nodes[0].Must("SET", fmt.Sprint("k", i), strings.Repeat("x", 100_000), "EX", 9999)
	}
	a.must("CONFIG SET maxmemory 36mb")
	a.follow()
	b.follower = b.start("restore", "--follow", "--settings")
	b.awaitFollower("keys do not fit", 1) // of the base
	b.awaitFollower("following", 1)
	lowerLimit()

	a.must("CONFIG SET maxmemory 16mb")
	b.awaitFollower("keys do not fit", 2)
	lowerLimit()
	a.must("CONFIG SET maxmemory 80mb") // a full cache would refuse the last writes, or evict during the comparison
	b.awaitCopy(a)
}

func TestAStandbyOfFewerShardsKeepsItsLimitAfterAFlush(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 2)}, &site{archivedGrid: newArchivedGrid(t, 1)}
	b.dir = a.dir
	a.must("CONFIG SET maxmemory 19mb")
	a.writeKeys("k", 200, 100_000)
	a.follow()
	b.must("CONFIG SET maxmemory 200mb")
	b.follower = b.start("restore", "--follow", "--settings")
	b.awaitFollower("keys do not fit", 1)
	b.awaitCopy(a)
	a.must("FLUSHALL")
	for _, value := range []string{"1", "2"} { // the follower reviews the limit after it has applied the first
		a.must("SET k " + value)
		b.Await("the write", func() bool { return b.Nodes[0].Do("GET", "k") == value })
	}
	require.Equal(t, 200<<20, b.Nodes[0].Number("maxmemory"))
}

// requireNoRereading damages a file of the base for a few retries of the follower, which must not notice.
func requireNoRereading(s *site) {
	files, _ := filepath.Glob(filepath.Join(s.dir, "base", "*", "shard-000*"))
	require.Len(s.T, files, 1)
	intact, err := os.ReadFile(files[0])
	require.NoError(s.T, err)
	write := func(contents []byte) { // in place, because the follower checks the size
		f, err := os.OpenFile(files[0], os.O_WRONLY, 0)
		require.NoError(s.T, err)
		_, err = f.Write(contents)
		require.NoError(s.T, errors.Join(err, f.Close()))
	}
	write(make([]byte, len(intact)))
	for range 2 { // each attempt counts the keys
		calls := s.Nodes[0].Info("cmdstat_dbsize")
		s.Await("a retry", func() bool { return s.Nodes[0].Info("cmdstat_dbsize") != calls })
	}
	write(intact)
	require.NotContains(s.T, s.follower.Out.String(), "shard-000")
}

func TestAFollowerWaitsForANewCluster(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 1)}, &site{archivedGrid: &archivedGrid{grid: newGrid(t, 1)}}
	b.dir = a.dir
	a.follow()
	b.Nodes[0].Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	b.startFollower()
}
