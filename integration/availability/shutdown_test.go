package availability

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPlannedStopHandsOver(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, longTimeout)
	primary, replica := primaries[0], replicas[0]
	for _, how := range []string{"SIGTERM", "SHUTDOWN", "SHUTDOWN FAILOVER", "SHUTDOWN NOSAVE SAFE FAILOVER"} {
		c.underLoad(func() {
			if how == "SIGTERM" {
				c.stop(primary)
			} else {
				require.Contains(t, primary.do(strings.Fields(how)...), "IOERR", how)
				c.await("the primary exits", primary.process.HasEnded)
			}
			require.Equal(t, replica.addr(), c.primaryOf(c.tags[0]).addr(), how)
		})
		primary.start().awaitReplicating(replica)
		c.requireServing()
		primary, replica = replica, primary
	}
	primary.do("SHUTDOWN", "NOW")
	c.await("the primary exits", primary.process.HasEnded)
	assert.Equal(t, "slave", replica.info("role"), "NOW opts out of the handover")
}

func TestStoppingAllNodesTogetherLosesNothing(t *testing.T) {
	t.Parallel()
	for name, persistence := range map[string][]string{"rdb": {"--save", "3600 1"}, "aof": {"--appendonly", "yes"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _, _ := sixNodes(t, shortTimeout, persistence...)
			c.underLoad(func() { c.stop(c.nodes...) })
			c.start(c.nodes...)
			c.requireServing()
		})
	}
}

func TestSafeShutdownRefusesWithoutASuccessor(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	assert.Contains(t, nodes[0].do("SHUTDOWN", "SAFE"), "-ERR")
	c.requireServing()
}
