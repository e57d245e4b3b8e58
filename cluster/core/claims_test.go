package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// A dead node cannot withdraw its claims. Once its slots are reassigned, it must not count toward
// the majority of slot owners.
func TestMajorityLostBeforeThereAreVoters(t *testing.T) {
	for name, recoverSlots := range map[string]func(n *net){
		"ADDSLOTS": func(n *net) {
			lost := slotsOf(slot.Count/3, slot.Count-1)
			n.nodes[0].ok(Admin{Kind: AdminDelSlots, Slots: lost, Grouped: true})
			n.nodes[0].ok(Admin{Kind: AdminAddSlots, Slots: lost, Grouped: true})
		},
		"TAKEOVER": func(n *net) {
			for _, replica := range n.nodes[4:] {
				replica.ok(Admin{Kind: AdminFailover, Mode: FailoverTakeover})
			}
			n.run(4 * Second)
			n.nodes[5].kill() // two of the three owners remain
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := unformed(t, 3, 2*Second)
			survivor := n.nodes[0]
			survivor.cfg.FullCoverage = false
			survivor.step(Input{Kind: InReconfig, Config: &survivor.cfg})
			n.nodes[1].kill()
			n.nodes[2].kill()
			n.run(4 * Second)
			require.False(t, survivor.serves())

			recoverSlots(n)
			n.run(4 * Second)
			require.Equal(t, topology.StateOK, survivor.view.State, survivor.view.Reason)
			require.True(t, survivor.serves())
		})
	}
}
