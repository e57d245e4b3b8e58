//go:build integration

package system

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// jobsKey is a list on the first shard.
const jobsKey = "{b}jobs"

// blockWorkers returns connections to the endpoints of entries, which wait for jobsKey on owner.
func (w *world) blockWorkers(entries ...*node) (workers []*client.Client, owner *node) {
	for _, n := range entries {
		conn, err := client.Dial(w.t.Context(), n.entry, n.Client)
		require.NoError(w.t, err)
		w.t.Cleanup(func() { _ = conn.Close() })
		require.NoError(w.t, conn.Send("BLPOP", jobsKey, "0"))
		require.NoError(w.t, conn.Flush())
		workers = append(workers, conn)
	}
	return workers, w.awaitWorkers(w.recoveryLimit(), len(entries))
}

// awaitWorkers returns the owner of jobsKey when it has a number of blocked clients. A stall of the machine can cause a failover.
func (w *world) awaitWorkers(limit time.Duration, count int) (owner *node) {
	w.within(limit, fmt.Sprint("the owner has ", count, " blocked clients"), func() bool {
		owner = w.primaryOf(w.lanes[0])
		return owner != nil && owner.Info("blocked_clients") == strconv.Itoa(count)
	})
	return owner
}

// requireNoWorkers requires that the waits for jobsKey end within a limit, so that they consume no job.
func (w *world) requireNoWorkers(limit time.Duration) {
	replies := w.awaitWorkers(limit, 0).Send([]string{"RPUSH", jobsKey, "job"}, []string{"LPOP", jobsKey})
	if replies[0].Err() == nil && replies[1].IsNull() {
		w.fail("a lost worker has consumed a job")
	}
}

// loseAnEntryNode cuts off a replica with blocked clients. The proxies keep its connections open and answer TCP probes.
func loseAnEntryNode(w *world, _, _, _ *node) {
	entry := w.groups[1][1]
	w.blockWorkers(entry, entry)
	heal := w.partition(entry)
	w.requireNoWorkers(restartLimit * w.timeout)
	heal()
}

// A firewall needs a network namespace, so this is not one of the scenarios.
func TestSilentLinks(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	w := newWorld(t, setup{shape: sixNodes, disk: aofEverysec, endpoint: true, strict: true})
	workers, owner := w.blockWorkers(w.groups[1][0], w.groups[2][1])
	w.log("silent links to " + owner.name)
	w.begin(silentLinks, owner, w.takeCensus()).undo = w.cluster.ForgetLinks(owner.Node)
	for _, worker := range workers {
		require.NoError(t, worker.Close()) // the owner does not hear of it
	}
	const limit = 5 * time.Second // TCP probes take at least three seconds
	w.requireNoWorkers(limit)
	for _, n := range w.nodes {
		opts := n.Client
		opts.IOTimeout = time.Second
		w.within(limit, n.name+" reaches the owner", func() bool { return proc.Send(n.entry, opts, []string{"EXISTS", jobsKey})[0].Err() == nil })
	}
	w.awaitClients()
	w.end(owner, silentLinks)
	w.endRound()
}
