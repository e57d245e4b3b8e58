//go:build integration

package system

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/integration/internal/s3test"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

var (
	archiveSeeds     = flag.Uint64("archive.seeds", 1, "the seeds of TestArchive")
	archiveRounds    = flag.Int("archive.rounds", 1, "its rounds of faults")
	archiveRestores  = flag.Int("archive.restores", 6, "the random times that it restores")
	archiveOutage    = flag.Duration("archive.outage", 0, "the minimum length of its first bucket outage")
	archiveMegabytes = flag.Int("archive.mb", 1, "its additional data, half in the base and half in the log")
)

const (
	archiveURL    = "s3://" + s3test.Bucket + "/db"
	toolMemory    = 256 << 20
	fillerBytes   = 8 << 10
	fillersPerMiB = 1 << 20 / fillerBytes
)

// archived is a world with a bank and a continuous backup.
type archived struct {
	*world
	bucket    *proc.Road
	archivers []*proc.Process
	waitLimit time.Duration // for a step that depends on the size of the data
}

// TestArchive restores random times of a bank into two and five shards. An odd seed draws only faults that must need no new base.
// An even seed plays the rounds of TestRandomRounds, which can cause gaps.
func TestArchive(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*archiveSeeds; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			t.Logf("to repeat: scripts/soak.sh archive 1 %d %d", seed, *archiveMegabytes)
			playArchive(t, rand.New(rand.NewPCG(seed, 0)), seed%2 == 0 && *archiveMegabytes == 1)
		})
	}
}

func playArchive(t *testing.T, r *rand.Rand, anyFault bool) {
	s := setup{shape: sixNodes, disk: oneOf(r, snapshots, aofEverysec), strict: r.IntN(2) == 0, loops: 1 + r.IntN(2), endpoint: true}
	s.timeout = time.Duration(1+min(*archiveMegabytes/100, 9)) * time.Second
	if anyFault {
		s.disk, s.proxied, s.timeout = aofAlways, r.IntN(2) == 0, 2*time.Second // with another disk setting, the source itself may tear a transfer
	}
	a := &archived{bucket: proc.NewRoad(t, s3test.NewServer(t).Addr), waitLimit: proc.Patience + time.Duration(*archiveMegabytes)*time.Second/2}
	a.world = newWorld(t, s)
	b, fillers := a.startBank(), *archiveMegabytes*fillersPerMiB
	a.fill(0, fillers/2)
	a.startArchiver()
	a.within(a.waitLimit, "the first base is saved", func() bool { return strings.Contains(a.archivers[0].Out.String(), "saved the base") })
	for round := range *archiveRounds {
		if anyFault {
			playRound(a.world, r)
			a.replaceArchivers()
			a.endRound()
		} else {
			a.playToleratedFaults(r, round)
		}
	}
	if !anyFault {
		require.Equal(t, 1, a.awaitTimeline(time.Now()).Bases)
	}
	a.fill(fillers/2, fillers)
	a.traffic.running.Lock()
	defer a.traffic.running.Unlock()
	end := time.Now()
	a.within(a.waitLimit, "a last write is archived", func() bool { // without writes, the log advances only every ten seconds
		a.read(a.nodes[0].entry, "SET", "end", "1")
		return time.Since(end) > 500*time.Millisecond
	})
	timeline := a.awaitTimeline(end.Add(300 * time.Millisecond))
	a.killArchivers()
	if !anyFault {
		require.Empty(t, timeline.Gaps)
		require.Len(t, timeline.Restorable, 1)
	}
	surviving := b.audit(a.world, a.nodes[0].entry, "the source")
	require.NotEmpty(t, surviving)
	for _, shards := range []int{2, 5} {
		target, endpoint := newTarget(t, shards)
		for range *archiveRestores / 2 {
			window := oneOf(r, timeline.Restorable...)
			at := window.From.Add(time.Duration(r.Int64N(int64(window.To.Sub(window.From)) + 1))).Truncate(100 * time.Millisecond)
			a.restore(target, at.Format(time.RFC3339Nano))
			b.judgeTime(a.world, at, b.audit(a.world, endpoint, "the restore of "+clock(at)), surviving)
		}
		a.restore(target, "latest")
		require.Equal(t, surviving, b.audit(a.world, endpoint, "the latest restore"))
		require.ElementsMatch(t, a.read(a.nodes[0].entry, "KEYS", writtenKeys).Texts(), a.read(endpoint, "KEYS", writtenKeys).Texts())
		a.onFillers(endpoint, 0, fillers, func(key, value string) ([]string, string) { return []string{"GET", key}, value })
		target.Kill(target.Nodes...)
	}
}

// playToleratedFaults overlaps a reshard and a failover with a bucket outage and a killed archiver, and then a handover with a
// doubled archiver.
func (a *archived) playToleratedFaults(r *rand.Rand, round int) {
	victim, began := a.groups[r.IntN(a.shards)][0], time.Now()
	faults := []func(){
		func() { a.log("close the bucket"); a.bucket.Close(); began = time.Now() },
		func() { reshard(a.world, r) },
		func() { a.log("crash " + victim.name); victim.Kill() },
	}
	for _, i := range r.Perm(len(faults)) {
		faults[i]()
		time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
	}
	proc.Await(a.t, "a failover", func() bool { return a.primaryOf(a.lanes[victim.shard]) != nil })
	victim.Launch()
	if round == 0 {
		time.Sleep(time.Until(began.Add(*archiveOutage)))
	}
	a.log("open the bucket")
	a.bucket.Open()
	if r.IntN(2) == 0 && round > 0 || round == 0 && *archiveOutage > 0 {
		a.awaitTimeline(time.Now()) // the same process must recover
	}
	a.replaceArchivers()
	a.startArchiver()
	a.within(a.waitLimit, victim.name+" returns", func() bool { return victim.Info("master_link_status") == "up" })
	a.awaitHealth()
	reshard(a.world, r)
	a.command(a.groups[r.IntN(a.shards)][1], "CLUSTER", "FAILOVER")
	a.awaitTimeline(time.Now())
	a.awaitHealth()
}

func (a *archived) startTool(args ...string) *proc.Process {
	p := proc.Prepare(a.t, append(s3test.Env(a.t, a.bucket.Addr()), a.tool(args...)...)...)
	p.Start()
	return p
}

func (a *archived) startArchiver() {
	a.log("start an archiver")
	a.archivers = append(a.archivers, a.startTool("backup", a.awaitPrimary(a.lanes[0]).announced, archiveURL, "--follow", "--keep-for", "7d", "--max-pause", "5s"))
}

func (a *archived) killArchivers() {
	for _, p := range a.archivers {
		require.True(a.t, p.Running(), "an archiver has exited")
		p.Kill()
		a.log(fmt.Sprintf("kill an archiver that used %d MiB and printed:\n%s", p.PeakMemory()>>20, p.Out))
		require.Less(a.t, p.PeakMemory(), toolMemory)
	}
	a.archivers = nil
}

func (a *archived) replaceArchivers() {
	a.killArchivers()
	a.startArchiver()
}

// awaitTimeline waits until a time can be restored.
func (a *archived) awaitTimeline(at time.Time) *archive.Timeline {
	var info backup.BackupInfo
	a.within(a.waitLimit, "the archive reaches "+clock(at), func() bool {
		if lag, err := strconv.Atoi(a.awaitPrimary(a.lanes[0]).Info("archive_lag_ms")); err != nil || int64(lag) > time.Since(at).Milliseconds() {
			return false
		}
		require.NoError(a.t, json.Unmarshal([]byte(a.runTool("verify-backup", archiveURL, "--json")), &info))
		return !info.Timeline.Restorable[len(info.Timeline.Restorable)-1].To.Before(at)
	})
	return info.Timeline
}

// runTool returns the last line of the output.
func (a *archived) runTool(args ...string) string {
	p := a.startTool(args...)
	require.Zero(a.t, p.Code(a.waitLimit), "%s", p.Out)
	result := proc.Tail(strings.TrimSpace(p.Out.String()), 1)
	a.log(fmt.Sprintf("%s used %d MiB: %s", args[0], p.PeakMemory()>>20, result))
	require.Less(a.t, p.PeakMemory(), toolMemory)
	return result
}

func (a *archived) restore(target *proc.Cluster, at string) {
	a.runTool("restore", target.Nodes[0].Addr(), archiveURL, "--time", at, "--flush", "--no-undo", "--yes", "--wait", "1m")
}

func newTarget(t *testing.T, shards int) (target *proc.Cluster, endpoint string) {
	target = proc.NewCluster(t, "--save", "", "--event-loops", "1")
	port := strconv.Itoa(proc.FreePort(t))
	target.NewNode("--cluster-endpoint-port", port).Start()
	target.StartNodes(shards - 1)
	for i, n := range target.Nodes { // cluster create refuses two shards
		n.Must("CLUSTER", "ADDSLOTSRANGE", i*16384/shards, (i+1)*16384/shards-1)
	}
	for _, n := range target.Nodes[1:] {
		n.Must("CLUSTER", "MEET", target.Nodes[0].Host, target.Nodes[0].Port)
	}
	target.AwaitReady()
	return target, target.Nodes[0].Host + ":" + port
}

func (w *world) read(endpoint string, argv ...string) (reply resp.Value) {
	w.within(w.recoveryLimit(), fmt.Sprint(argv, " succeeds"), func() bool {
		reply = proc.Send(endpoint, client.Options{IOTimeout: proc.Patience}, argv)[0]
		return reply.Err() == nil
	})
	return reply
}

func (a *archived) fill(from, to int) {
	a.onFillers(a.nodes[0].entry, from, to, func(key, value string) ([]string, string) { return []string{"SET", key, value}, "OK" })
	a.log(fmt.Sprint("the source has ", to/fillersPerMiB, " MiB of fillers"))
}

// onFillers sends a command for each of a range of incompressible values, and checks its reply.
func (a *archived) onFillers(endpoint string, from, to int, command func(key, value string) (argv []string, reply string)) {
	const batch, clients = fillersPerMiB / 2, 16
	var running sync.WaitGroup
	for c := range clients {
		running.Go(func() {
			for first := from + c*batch; first < to && !a.t.Failed(); first += clients * batch {
				commands, want, value := make([][]string, batch), make([]string, batch), make([]byte, fillerBytes)
				values := rand.NewChaCha8([32]byte(fmt.Appendf(nil, "%32d", first)))
				for i := range batch {
					_, _ = values.Read(value)
					commands[i], want[i] = command(fmt.Sprintf("filler{%d}%d", first, i), string(value))
				}
				assert.True(a.t, proc.Poll(proc.Patience, func() bool {
					replies := proc.Send(endpoint, client.Options{IOTimeout: proc.Patience}, commands...)
					return slices.EqualFunc(replies, want, func(v resp.Value, text string) bool { return v.Text() == text })
				}), "the batch of %s", commands[0][:2])
			}
		})
	}
	running.Wait()
}
