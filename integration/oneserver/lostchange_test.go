//go:build integration

package oneserver

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const sharedFile = "nodes.conf.shared"

// Only one source has the commit of a move, and has deleted its originals. The other shards recover the quorum without it.
func TestKeyMoveSurvivesTheLossOfItsCommit(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--appendonly", "yes", "--appendfsync", "always")
	target, informed, survivors := c.Nodes[0], c.Nodes[2], c.Nodes[:2]
	informed.MustRetry("CLUSTER", "VOTERS", informed.ID)
	proc.AwaitEach(c.Nodes, "has one voter", func(n *proc.Node) bool { return n.Do("CLUSTER", "VOTERS") == "["+informed.ID+"]" })
	writeJobs(c.at(0))

	target.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	add := send(t, informed, "KEYGROUP", "ADD", "b", "job:")
	for _, source := range c.Nodes[1:] {
		source.AwaitInfo("key_move_in_progress", "1")
	}
	beforeCommit := []string{survivors[0].ReadFile(sharedFile), survivors[1].ReadFile(sharedFile)}
	target.Must("CLIENT", "UNPAUSE")
	require.Equal(t, "OK", replyOn(t, add))
	awaitSwept(t, c.Nodes, jobCount)
	c.Kill(c.Nodes...) // a shutdown would replace the voter

	// The survivors get the files of a node that has missed the commit.
	const aof = "appendonlydir/appendonly.aof.1.incr.aof"
	for i, n := range survivors {
		journal, _, found := strings.Cut(n.ReadFile(aof), `"committed":true`)
		require.True(t, found)
		n.WriteFile(aof, journal[:strings.LastIndex(journal, "*5\r\n$8\r\nREPLCONF")])
		n.WriteFile(sharedFile, beforeCommit[i])
	}
	c.Start(survivors...)
	target.MustRetry("CLUSTER", "VOTERS", "RECOVER")
	c.Await("a change in the new era", func() bool { return c.at(0).Do("CONFIG", "SET", "hz", 11) == "OK" })
	twoConfirmations := regexp.MustCompile(`"confirmed":\["\w+","\w+"`)
	target.Await("waits for the third shard, or has ended the move", func() bool {
		return twoConfirmations.MatchString(target.ReadFile(sharedFile)) || target.Info("key_groups_changing") == "0"
	})

	informed.Start()
	c.AwaitReady()
	awaitSwept(t, c.Nodes, jobCount)
	for i, n := range c.Nodes {
		n.AwaitReply("[b job:]", "KEYGROUP", "LIST")
		requireJobs(t, c.at(i))
	}
	require.Equal(t, "OK", c.at(1).MustRetry("KEYGROUP", "ADD", "bull"))
}

// One shard has journaled a demotion, and all copies of the shared state lack it.
func TestLostDemotionIsRestoredFromAJournal(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--appendonly", "yes")
	drained := c.Nodes[0]
	role := fmt.Sprintf(`{"cluster":%q,"epoch":1,"state":"demoted"}`, drained.ClusterInfo("cluster_id"))
	require.Equal(t, role, drained.MustRetry("CLUSTER", "STANDBY", "ROLE", role))
	var status struct {
		Spans []struct{ Slots json.RawMessage }
	}
	require.NoError(t, json.Unmarshal([]byte(drained.Must("CLUSTER", "STANDBY", "STATUS")), &status))
	drained.MustRetry("CLUSTER", "STANDBY", "APPLY", fmt.Sprintf(`{"role":%s,"slots":%s,"to":{"seq":-1}}`, role, status.Spans[0].Slots))

	c.Stop(c.Nodes...)
	for _, n := range c.Nodes {
		require.NoError(t, os.Remove(n.Path(sharedFile)))
	}
	c.Start(c.Nodes...)
	for _, n := range c.Nodes {
		n.AwaitInfo("standby_role", "demoted")
	}
}
