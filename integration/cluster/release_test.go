//go:build integration

package cluster

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The tests here cover the cluster formats and protocols that release 0.3.0 introduced.

func sinceThirdRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Parallel()
	proc.EachRelease(t, "0.3.0", func(t *testing.T, version string) { test(t, proc.ReleaseOf(t, version)) })
}

// crashInto kills nodes and starts them with another binary.
func crashInto(program string, nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Program = program
	}
	crash(nodes...)
}

func TestExportLogOfTheRelease(t *testing.T) {
	sinceThirdRelease(t, func(t *testing.T, release string) {
		m := newSlotMove(t, 0, "--save", "")
		saveOnce(m.source)
		crashInto(release, m.source)
		m.AwaitHealthy(m.source)
		m.move()
		require.True(t, hasExportLog(m.source))
		crashInto(proc.Binary(), m.source)
		m.AwaitHealthy(m.source) // without the export log, the source reports the slot as importing
		awaitClean(m.source)
		require.Empty(t, m.source.Info("db0"))
	})
}

func TestSharedStateOfTheRelease(t *testing.T) {
	sinceThirdRelease(t, func(t *testing.T, release string) {
		c := newShards(t, "--cluster-node-timeout", "1000")
		crashInto(release, c.Nodes...)
		for i, next := range []string{proc.Binary(), release} {
			s, user := dialogueWith(t, c.endpoint), "user"+strconv.Itoa(i)
			c.Await("the user is shared", func() bool { return s.do("ACL SETUSER "+user+" on >secret") == "OK" })
			crashInto(next, c.Nodes...)
			for _, n := range c.Nodes {
				n.AwaitReply("OK", "AUTH", user, "secret")
			}
		}
	})
}

func TestTransactionsOfTheRelease(t *testing.T) {
	sinceThirdRelease(t, func(t *testing.T, release string) {
		c := newShards(t, "--cluster-require-full-coverage", "no", "--cluster-node-timeout", "1000", "--appendonly", "yes")
		owner, home := c.Nodes[1], c.Nodes[2]
		for i, n := range []*proc.Node{owner, c.Nodes[0]} { // the release takes part, and then coordinates
			crashInto(release, n)
			s, v := dialogueWith(t, c.endpoint), strconv.Itoa(i)
			c.Await("the transaction", func() bool { return s.do("MSET a "+v+" b "+v+" c "+v) == "OK" })
			require.Equal(t, "["+v+" "+v+" "+v+"]", s.do("MGET a b c"))
		}

		c.AwaitHealthy(owner)
		home.Stop()
		mustStep(owner, prepareRequest(1, "c", "default", "INCR c"))
		owner.Must("BGREWRITEAOF") // the first intent is in the base file, and the second in the log
		owner.AwaitAOF()
		mustStep(owner, prepareRequest(2, "g", "default", "INCR g"))
		crashInto(proc.Binary(), owner)
		owner.AwaitInfo("cross_shard_held", "2")
		owner.MustRetry("CLUSTER", "RESOLVE", "0000000000000000-1", "COMMIT")
		owner.MustRetry("CLUSTER", "RESOLVE", "0000000000000000-2", "COMMIT")
		owner.AwaitReply("2", "GET", "c")
		owner.AwaitReply("1", "GET", "g")
	})
}
