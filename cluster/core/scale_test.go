package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// An owner that starts when another one has been called failed hears of it, though few ping that one. (Found by the simulator,
// TestFounders seed 578: it would not found a voter set without it.)
func TestFailureIsToldToWhoStarts(t *testing.T) {
	n := newNet(t, 0, 2*Second)
	n.cfg.MeshLimit = 4
	for range 12 {
		n.addNode()
	}
	n.create(12, 0)
	dead := n.nodes[0]
	dead.kill()
	n.run(5 * Second)
	for _, x := range n.nodes[1:] {
		require.True(t, x.m.members.find(dead.id).failed())
		x.kill()
		x.start(true)
		n.until(5*Second, "it knows", func() bool { return x.m.members.find(dead.id).failed() })
	}
}

func (n *net) count() (c int) {
	for k := range bus.Kinds {
		c += n.sent[bus.Kind(k)]
	}
	return c
}

// A node that is not the only one to miss somebody: FAIL within 1.5 T + 1 s in the full mesh.
func TestFailIsKnownInTime(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(2 * Second)
	start, before := n.bytes, n.count()
	n.run(10 * Second)
	t.Logf("idle: %d bytes/s and %d messages/s a node", (n.bytes-start)/60, (n.count()-before)/60)
	n.nodes[5].kill()
	d := n.until(4*Second, "FAIL everywhere", func() bool {
		for _, x := range n.nodes[:5] {
			if i, _ := x.view.Find(n.nodes[5].id); x.view.Nodes[i].FlagsText() != "slave,fail" {
				return false
			}
		}
		return true
	})
	require.LessOrEqual(t, d, 2500*Millisecond)
	t.Logf("FAIL everywhere after %d ms", d/Millisecond)
}
