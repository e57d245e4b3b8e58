package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func requireNoSuspicion(t *testing.T) func(*tnode) {
	return func(x *tnode) {
		for _, p := range x.m.members.nodes {
			require.False(t, p.marked())
		}
	}
}

func TestLoweringTheTimeoutCausesNoSuspicion(t *testing.T) {
	n := newNet(t, 6, 15*Second)
	n.create(3, 1)
	n.run(2700 * Millisecond)
	n.check = requireNoSuspicion(t)
	for _, x := range n.nodes {
		c := x.cfg
		c.NodeTimeout = 200 * Millisecond
		x.step(Input{Kind: InReconfig, Config: &c})
	}
	n.run(Second)
	require.True(t, n.healthy(1))
}

func TestAPauseOfAllNodesKeepsRoles(t *testing.T) {
	n, _, _ := sixWithData(t)
	for _, x := range n.nodes {
		x.stop()
	}
	n.run(5 * Second)
	n.check = requireNoSuspicion(t)
	for _, x := range slices.Backward(n.nodes) {
		x.resume()
		n.run(20 * Millisecond)
	}
	n.run(Second)
	for _, x := range n.nodes {
		require.Equal(t, x.i < 3, x.serves())
	}
}
