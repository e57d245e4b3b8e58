package liveness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/cluster/topology"
)

func TestVerdicts(t *testing.T) {
	const now, long = 100_000, time.Minute
	r := Rules{NowMs: now, NodeTimeout: 2 * time.Second, RetryFor: 10 * time.Second}
	node := func(h topology.Health, slots int, quietMs int64) Peer {
		return Peer{Node: &topology.Node{Health: h, SlotCount: slots, HeardMs: now - quietMs}}
	}
	old, online := Link{Age: long}, node(topology.Online, 1, 0)
	for name, c := range map[string]struct {
		link             Link
		peer             Peer
		atOwner, atEntry Verdict
	}{
		"healthy":                   {old, online, Keep, Keep},
		"silent link":               {Link{Silent: true}, online, Close, Close},
		"unused link":               {Link{Age: long, Unused: long}, online, Keep, Close},
		"not a member":              {old, Peer{}, Keep, Close},
		"suspected primary":         {old, node(topology.Suspect, 1, 3000), Keep, Keep},
		"failed primary":            {old, node(topology.Failed, 1, 3000), Decline, Keep},
		"primary that stays down":   {old, Peer{node(topology.Failed, 1, 60_000).Node, long}, Decline, Close},
		"failed replica":            {old, node(topology.Failed, 0, 3000), Decline, Close},
		"failed, but heard from":    {old, node(topology.Failed, 0, 100), Keep, Keep},
		"new link of a failed node": {Link{}, node(topology.Failed, 1, 3000), Keep, Keep},
	} {
		assert.Equal(t, c.atOwner, r.AtOwner(c.link, c.peer), "%s, at the owner", name)
		assert.Equal(t, c.atEntry, r.AtEntry(c.link, c.peer), "%s, at the entry node", name)
	}
}

func TestFailedNodeIsLostWhateverTheWallClockSays(t *testing.T) {
	n := &topology.Node{Health: topology.Failed, PongMs: 10_000, HeardMs: 5000}
	s := Rules{NowMs: 10_000, NodeTimeout: time.Second}.Survey(topology.StateFail, []Member{{Node: n}})
	assert.True(t, s.Lost(n))
}
