package shape

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
)

func TestFailedMemberCountsUntilItIsReplaced(t *testing.T) {
	for shards, want := range map[string][]string{"abb bc ca": {"n5:1", "n6:1", "n1:1"}, "ab bc ca": {"n4:1", "n5:1"}} {
		m := newModel(t, shards)
		m.v.Nodes[1].Health = topology.Failed
		m.declare(Spec{2, 1, 0})
		require.Equal(t, want, m.plan().Record.Retiring, shards)
	}
}

func TestRetiringNodeTakesThePlaceOfARemovedMember(t *testing.T) {
	m := newModel(t, "ab bcb")
	m.v.Nodes[1].Health = topology.Failed
	m.declare(Spec{2, 1, 0})
	require.Equal(t, Waiting, m.run().State)
	m.v.Nodes = slices.Delete(m.v.Nodes, 1, 2)
	require.Equal(t, Settled, m.run().State)
}

func TestOperatorChoosesTheRetiringNodes(t *testing.T) {
	m, spec := newModel(t, "aaa bbb ccc"), Spec{3, 1, 0}
	p, id := m.plan(), func(i int) string { return m.v.Nodes[i].ID.String() }
	byName, err := p.Surplus(m.v, spec)
	require.NoError(t, err)
	require.Equal(t, []string{"n6:1", "n7:1", "n8:1"}, byName)
	chosen, err := p.Surplus(m.v, spec, id(2), id(5))
	require.NoError(t, err)
	require.ElementsMatch(t, chosen, p.SaferSurplus(m.v, spec, byName))
	require.Nil(t, p.SaferSurplus(m.v, spec, chosen))
	m.declare(spec, id(2), id(5))
	m.declare(spec)
	require.ElementsMatch(t, chosen, m.plan().Record.Retiring, "a repetition reverses the choice")

	_, err = p.Surplus(m.v, spec, id(0), id(1), id(2), id(3))
	require.ErrorContains(t, err, "only 3 can retire")
	_, err = p.Surplus(m.v, spec, "n0:1")
	require.ErrorContains(t, err, "not the ID")
}

func TestDeadMemberRetiresBeforeItsReplacementSettles(t *testing.T) {
	m := newModel(t, "ab bcb")
	replacement := m.v.Nodes[4]
	m.v.Nodes = m.v.Nodes[:4]
	m.declare(Spec{2, 1, 0})
	m.v.Nodes[1].Health, m.v.Nodes = topology.Failed, append(m.v.Nodes, replacement)
	m.declare(Spec{1, 3, 0})
	require.Equal(t, []string{"n1:1"}, m.plan().Record.Retiring, "the replacement is still in another shard")

	m.v.Nodes[3].Health = topology.Failed
	m.declare(Spec{2, 1, 0})
	require.Equal(t, []string{"n1:1"}, m.plan().Record.Retiring, "another member is restarting")
}
