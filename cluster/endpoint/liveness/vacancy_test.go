package liveness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

func TestShardIsLostAfterALongVacancy(t *testing.T) {
	shard := bus.ShardID{1}
	serving := topology.Node{Shard: shard, SlotCount: slot.Count, InSync: true}
	failed := topology.Node{Shard: shard, SlotCount: slot.Count, InSync: true, Health: topology.Failed}
	replica := topology.Node{Shard: shard, Role: topology.RoleReplica}
	loading := topology.Node{Shard: shard, Role: topology.RoleReplica, Loading: true}
	diedLoading := topology.Node{Shard: shard, Role: topology.RoleReplica, Loading: true, Health: topology.Suspect}
	restarted := topology.Node{Shard: shard, SlotCount: slot.Count}
	type views map[int64][]topology.Node // by the second of their publication
	for name, c := range map[string]struct {
		views        views
		fullCoverage bool
		retryFor     time.Duration
		lostAt       int64 // 0 is never
	}{
		"serving":                      {views: views{0: {serving}}},
		"three node timeouts":          {views: views{1: {failed}, 4: {failed}}, lostAt: 7},
		"a longer retry timeout":       {views: views{1: {failed}}, retryFor: 10 * time.Second, lostAt: 11},
		"full coverage":                {views: views{1: {failed}}, fullCoverage: true},
		"a replica that is not fit":    {views: views{1: {failed, replica}}, lostAt: 7},
		"a primary without its data":   {views: views{1: {restarted}}, lostAt: 7},
		"a node is loading":            {views: views{1: {failed}, 3: {failed, loading}}},
		"the loading node dies":        {views: views{1: {failed, loading}, 9: {failed, diedLoading}}, lostAt: 15},
		"each outage has its own wait": {views: views{1: {failed}, 6: {serving}, 8: {failed}}, lostAt: 14},
	} {
		var vacancies Vacancies
		var lostAt int64
		for second := int64(0); second < 30 && lostAt == 0; second++ {
			r := Rules{NowMs: 1000 * second, NodeTimeout: 2 * time.Second, RetryFor: c.retryFor}
			if nodes := c.views[second]; nodes != nil {
				vacancies = r.Vacancies(vacancies, &topology.View{Nodes: nodes, Assigned: slot.Count, FullCoverage: c.fullCoverage})
			}
			if r.Lost(vacancies, shard) {
				lostAt = second
			}
		}
		require.Equal(t, c.lostAt, lostAt, name)
	}
}

func TestUnassignedSlotsAreVacantOnlyInAFormedCluster(t *testing.T) {
	require.Empty(t, Rules{}.Vacancies(nil, &topology.View{}))
	require.Contains(t, Rules{}.Vacancies(nil, &topology.View{Assigned: 1}), bus.ShardID{})
}
