package applier

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestAStandbyReportsAnOlderNode(t *testing.T) {
	v := &topology.View{Primary: 1, FeatureLevel: bus.FeatureLevel1}
	s := New(Deps{View: func() *topology.View { return v }})
	require.Empty(t, s.report().Problem)
	s.mu.role.State = standby.Standby
	require.Contains(t, s.report().Problem, "before 0.4.0")
	v.FeatureLevel = bus.FeatureLevel2
	require.Empty(t, s.report().Problem)
}
