package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Files without a position, such as an AOF of release 0.1.0, all report offset 0.
func TestColdStartWithoutPositionsPrefersTheLastPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		primary, replica Local
		replicaWins      bool
	}{
		"neither has a position":     {primary: Local{Keys: 1}, replica: Local{Keys: 1}},
		"the primary lost its files": {Local{Empty: true}, Local{Keys: 1}, true},
		"the replica has a position": {Local{Keys: 1}, Local{Keys: 1, Offset: 7}, true},
	} {
		t.Run(name, func(t *testing.T) {
			n, primary, replica := sixWithData(t)
			primary.kill()
			replica.kill()
			primary.local, replica.local = c.primary, c.replica
			replica.start(false)
			n.run(5 * n.cfg.NodeTimeout)
			require.Nil(t, n.server(0), "the replica waits for the last primary")
			primary.start(false)
			n.until(5*Second, "served", func() bool { return n.server(0) != nil })
			require.Equal(t, c.replicaWins, replica.serves())
		})
	}
}

// A marker names its shard, so only a copy without one could pass for that of the node's new shard.
func TestUnmarkedDataOfAPreviousShardCountsAsNone(t *testing.T) {
	for omit, wantOffset := range map[Rule]int64{0: 0, RuleForeignCopy: 100} {
		_, _, replica := sixWithData(t)
		m := replica.m
		m.rules.omit = omit
		report := Local{ReplID: m.data.report.ReplID, Offset: 100, Keys: 1, Shard: m.shard()}
		replica.ok(Admin{Kind: AdminReplicate, Node: replica.n.nodes[1].id.String()})
		m.Step(m.now, Input{Kind: InLocal, Local: &report})
		require.Equal(t, wantOffset, m.stat().Offset)
	}
}
