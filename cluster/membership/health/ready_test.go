package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestReadiness(t *testing.T) {
	const timeout = 5 * time.Second
	for name, c := range map[string]struct {
		contact                            Contact
		outside, failed, loading, noQuorum bool
		ready, failingOver                 bool
	}{
		"replicating":             {contact: Contact{Replicating: true}, ready: true},
		"catching up":             {contact: Contact{Replicating: true}, outside: true},
		"locked out":              {contact: Contact{BusSilence: time.Millisecond}},
		"primary killed":          {contact: Contact{BusClosed: true}, ready: true},
		"primary hangs":           {contact: Contact{BusSilence: timeout}, ready: true},
		"primary serves others":   {contact: Contact{BusClosed: true, BusSilence: 2 * timeout}},
		"packets are dropped":     {contact: Contact{Replicating: true, BusSilence: 2 * timeout}},
		"the election waits":      {contact: Contact{BusSilence: 2 * timeout}, failed: true, ready: true},
		"primary failed":          {failed: true, ready: true, failingOver: true},
		"primary loads":           {loading: true, ready: true, failingOver: true},
		"no quorum":               {failed: true, noQuorum: true, ready: true},
		"stale without a primary": {failed: true, outside: true},
	} {
		v := &topology.View{Role: topology.RoleReplica, Me: 1, HasQuorum: !c.noQuorum, Nodes: []topology.Node{
			{ID: bus.NodeID{1}, Role: topology.RolePrimary, SlotCount: 1, InSync: true, Loading: c.loading},
			{ID: bus.NodeID{2}, Role: topology.RoleReplica, Primary: bus.NodeID{1}, InSync: !c.outside},
		}}
		if c.failed {
			v.Nodes[0].Health = topology.Failed
		}
		assert.Equal(t, c.ready, StaleReplica(v, c.contact, timeout) == "", name)
		silence := func(bus.NodeID) (time.Duration, bool) { return c.contact.BusSilence, c.contact.BusClosed }
		assert.Equal(t, c.failingOver, FailingOver(v, silence, timeout), name)
	}
}

func TestAWaitingShardGetsNoAdviceAboutItsLinks(t *testing.T) {
	v := Assess(sixNodes(map[string]string{"r0": "master_link_status=down;cluster_election_wait=waiting for p0", "r1": "master_link_status=down"}))
	assert.Contains(t, v.Findings, ElectionWaiting.Findingf("r0", "r0:1 does not take over its shard, waiting for p0"))
	for _, f := range v.Findings {
		assert.Equal(t, f.Node == "r1", f.Advice != "", f.Summary)
	}
}
