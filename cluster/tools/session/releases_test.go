package session

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
)

// observeMember returns a cluster of one current node and a second one with the given INFO fields, which are nil if it is down.
func observeMember(second Vitals, flags ...string) *Observation {
	return &Observation{
		Cluster: &Cluster{
			Nodes: []nodelist.Node{{ID: "a"}, {ID: "b", Flags: flags}},
			Seen:  []manage.Seen{{Addr: "a:1", Want: "a", Release: "0.12.0-dev"}, {Addr: "b:1", Want: "b", Release: second.Release()}},
		},
		Vitals: map[string]Vitals{"a": {"sextant_version": "0.12.0-dev", "cluster_feature_level": "5"}, "b": second},
	}
}

func TestOldReleasesAreRefused(t *testing.T) {
	sextant := func(release string) Vitals { return Vitals{"sextant_version": release, "redis_version": "7.4.0"} }
	for name, c := range map[string]struct {
		o               *Observation
		managed, isPeer bool
	}{
		"0.1.0":                      {observeMember(sextant("0.1.0")), false, false},
		"0.9.0":                      {observeMember(sextant("0.9.0-dev")), false, false},
		"0.9.0, suspected":           {observeMember(sextant("0.9.0"), "fail?"), false, false},
		"0.9.0, failed in a cluster": {observeMember(sextant("0.9.0"), "fail"), true, false},
		"0.10.0":                     {observeMember(sextant("0.10.0")), true, false},
		"0.11.0, built from source":  {observeMember(sextant("0.11.0-dev")), true, true},
		"1.0.0":                      {observeMember(sextant("1.0.0")), true, true},
		"down":                       {observeMember(nil), true, true},
		"Redis":                      {observeMember(Vitals{"redis_version": "7.0.15"}), true, true},
	} {
		require.Equal(t, c.managed, c.o.RequireManaged() == nil, name)
		require.Equal(t, c.isPeer, c.o.RequirePeers() == nil, name)
		require.Equal(t, c.isPeer, len(c.o.releaseFindings()) == 0, name)
	}
	require.ErrorContains(t, observeMember(sextant("0.9.0")).RequireManaged(), "node b:1 runs 0.9.0; upgrade it to 0.11.0 first")
}

func TestALowFeatureLevelIsRefused(t *testing.T) {
	atLevel := func(level string) *Observation {
		return observeMember(Vitals{"sextant_version": "0.11.0", "cluster_feature_level": level})
	}
	require.ErrorContains(t, atLevel("4").RequireFloor(), "node b:1 reports feature level 4")
	require.NoError(t, atLevel("5").RequireFloor())
	require.NoError(t, observeMember(nil).RequireFloor())
	require.NoError(t, observeMember(Vitals{"redis_version": "7.0.15"}).RequireFloor())
}
