package availability

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPrimariesServeWhileTheVotersDisksAreSlow(t *testing.T) {
	t.Parallel()
	requireStrace(t)
	c, primaries, replicas := sixNodes(t, 2*shortTimeout)
	c.awaitSettled()
	undo := c.slowDisks(c.nodeTimeout*3/2, c.nodes[:5]...) // one fsync outlasts a lease
	c.stop(replicas[2])                                    // starts a voter change
	for end := time.Now().Add(2 * c.nodeTimeout); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for i, primary := range primaries {
			require.Equal(t, "OK", primary.do("SET", c.tags[i], "1"))
		}
	}
	undo()
	c.awaitSettled()
	c.requireServing()
}

func TestPrimaryThatReachesOnlyItsReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	if !partitionable(t) {
		return
	}
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, mode...)
		c.awaitInSync()
		heal := c.cut(primaries[0], slices.Concat(primaries[1:], replicas[1:])...)
		c.await("the replica serves", func() bool { return replicas[0].do("SET", c.tags[0], "1") == "OK" })
		c.requireServing()
		heal()
		primaries[0].awaitReplicating(replicas[0])
		c.requireServing()
	})
}

func TestStrictPrimaryWithALongerTimeoutServesNoStaleRead(t *testing.T) {
	t.Parallel()
	if !partitionable(t) {
		return
	}
	c, primaries, replicas := sixNodes(t, shortTimeout, "--cluster-consistency", "strict")
	primary, replica, key := primaries[0], replicas[0], c.tags[0]
	c.awaitInSync()
	primary.must("CONFIG", "SET", "cluster-node-timeout", strconv.FormatInt(longTimeout.Milliseconds(), 10))
	c.outliveLeases()
	primary.must("SET", key, "old")
	c.cut(primary, c.nodes...)
	c.await("the replica serves", func() bool { return replica.do("SET", key, "new") == "OK" })
	assert.Regexp(t, "^-CLUSTERDOWN", primary.do("GET", key))
}

func TestHandoverRedirectsBlockedClients(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, longTimeout, mode...)
		primary, replica := primaries[0], replicas[0]
		primary.must("XGROUP", "CREATE", "{b}s", "g", "$", "MKSTREAM")
		moved := "-MOVED " + slotOf("b") + " " + replica.addr()
		want := map[string]string{
			"BLPOP {b}l 0":                                moved,
			"BZPOPMIN {b}z 0":                             moved,
			"XREAD BLOCK 0 STREAMS {b}s $":                moved,
			"XREADGROUP GROUP g c BLOCK 0 STREAMS {b}s >": moved,
			"WAIT 2 0":                                    "-UNBLOCKED",
		}
		replies := make(chan [2]string, len(want))
		for command := range want {
			go func() { replies <- [2]string{command, primary.do(strings.Fields(command)...)} }()
		}
		c.await("the clients block", func() bool { return primary.info("blocked_clients") == strconv.Itoa(len(want)) })
		c.failover(primary, replica)
		for range want {
			got := <-replies
			assert.Regexp(t, "^"+want[got[0]], got[1], got[0])
		}
	})
}

func TestStoppedPrimaryIsShownAsFailed(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, longTimeout, mode...)
		c.stop(primaries[0])
		c.awaitAll("shows master,fail", func(n *node) bool {
			return slices.Equal(n.view(primaries[0]).Flags, []string{"master", "fail"}) && n.view(replicas[0]).Slots.Has(0)
		})
		want := []string{replicas[0].id, primaries[1].id, primaries[2].id}
		for _, n := range c.running() {
			assert.ElementsMatch(t, want, n.onlinePrimaries(), n.addr())
		}
		primaries[0].start().awaitReplicating(replicas[0])
		for _, n := range c.running() {
			assert.ElementsMatch(t, want, n.onlinePrimaries(), n.addr())
		}
	})
}

// onlinePrimaries returns the ids that CLUSTER SHARDS lists with the role master and the health online.
func (n *node) onlinePrimaries() (ids []string) {
	for _, shard := range send(n.addr(), []string{"CLUSTER", "SHARDS"})[0].Elems {
		for _, member := range shard.Elems[3].Elems {
			fields := map[string]string{}
			for pair := range slices.Chunk(member.Elems, 2) {
				fields[pair[0].Text()] = pair[1].Text()
			}
			if fields["role"] == "master" && fields["health"] == "online" {
				ids = append(ids, fields["id"])
			}
		}
	}
	return ids
}
