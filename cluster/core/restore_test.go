package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// stopWithHandover shuts down the primary of slot 0. It returns the epoch in which x led and its successor.
func (x *tnode) stopWithHandover() (led uint64, successor *tnode) {
	led = x.view.Rec.Epoch
	x.ok(Admin{Kind: AdminLeave, Handover: true})
	x.crash()
	successor = x.n.server(0)
	successor.local.Unchanged = successor.m.candidate.election.unchanged
	x.n.run(Second)
	return led, successor
}

func TestRestoreAfterTwoHandovers(t *testing.T) {
	for _, written := range []bool{false, true} {
		n, primary := nineWithData(t)
		led, second := primary.stopWithHandover()
		if written {
			second.local.Unchanged = 0
		}
		_, third := second.stopWithHandover()
		primary.boot(Boot{RestoredFrom: led})
		n.run(5 * Second)
		require.Equal(t, written, third.serves())
		require.Equal(t, !written, primary.serves())
	}
}

func TestRestoreYieldsToTheReplicaOfAForgottenSuccessor(t *testing.T) {
	n, primary := nineWithData(t)
	led, second := primary.stopWithHandover()
	second.kill()
	primary.boot(Boot{RestoredFrom: led})
	n.run(100 * Millisecond)
	n.nodes[1].ok(Admin{Kind: AdminForget, Node: second.id.String()})
	n.until(5*Second, "served", func() bool { return n.server(0) != nil })
	require.False(t, primary.serves())
}

// nineWithData forms three shards with two replicas each, and returns the primary of slot 0.
func nineWithData(t *testing.T) (*net, *tnode) {
	n := newNet(t, 9, 2*Second)
	n.create(3, 2)
	x := n.nodes[0]
	x.local.Offset, x.local.Keys, x.local.Empty = 100, 1, false
	n.run(Second)
	return n, x
}
