package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestLargeMeshIsQuietAndFailsOverInTime(t *testing.T) {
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
