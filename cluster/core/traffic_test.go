package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestLargeMeshIsQuietAndFailsOverInTime(t *testing.T) {
	skipIfShort(t)
	const nodes, timeout = 36, 6 * Second
	n := newNet(t, nodes, timeout)
	n.create(nodes/2, 1)
	n.run(timeout)
	require.Less(t, n.sent[bus.KindTable], nodes*nodes, "table exchanges while forming")

	before := n.sent[bus.KindPing]
	n.run(2 * timeout)
	require.Less(t, n.sent[bus.KindPing]-before, 6*nodes*nodes, "three pings per peer and timeout")

	n.nodes[0].kill()
	n.until(timeout*11/10, "promoted", func() bool { return n.server(0) != nil })
}

func requireNoSuspicion(t *testing.T) func(*tnode) {
	return func(x *tnode) {
		for _, p := range x.m.members.nodes {
			require.False(t, p.suspect)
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
