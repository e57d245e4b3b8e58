package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestFeatureLevelIsTheLowestOfAllMembers(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(1, 2)
	await := func(level bus.FeatureLevel) {
		t.Helper()
		n.until(10*Second, "the feature level", func() bool {
			return !slices.ContainsFunc(n.nodes, func(x *tnode) bool { return x.up && x.view.FeatureLevel != level })
		})
	}
	await(bus.FeatureLevel5)

	old := n.nodes[2]
	old.kill()
	old.cfg.Ablate = AblateStaticVoters // announces what release 0.1.0 does
	old.start(false)
	await(bus.FeatureLevel0)

	n.run(3 * Second)
	old.kill()
	n.nodes[1].kill()
	n.nodes[1].start(false)
	require.False(t, n.nodes[1].view.Supports(bus.FeatureLevel1), "a member that is down counts, also after a restart")

	old.cfg.Ablate = 0
	old.start(false)
	await(bus.FeatureLevel5)
}
