package health

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/store/slot"
)

func TestStalledDiskIsNamedByItsNodeOrByAWorkingPeer(t *testing.T) {
	stalled := Report{Published: []Finding{DiskStalled.Findingf("", "its disk is stalled")}}
	relaying := Report{StalledDisks: []string{"r"}}
	outdated := Report{StalledDisks: []string{"r"}, Published: stalled.Published}
	for name, tc := range map[string]struct {
		primary, replica *Report
		want             bool
	}{
		"own report":                  {&Report{}, &stalled, true},
		"no report":                   {&relaying, nil, true},
		"own report is newer":         {&relaying, &Report{}, false},
		"the peer's view is outdated": {&outdated, nil, false},
	} {
		c := Cluster{Members: []Member{
			{ID: "p", Addr: "p", Slots: slot.SetOf(slot.Range{Last: slot.Count - 1}), Votes: 1, InSync: true, Report: tc.primary},
			{ID: "r", Addr: "r", Replica: true, Primary: "p", Votes: 1, InSync: true, Report: tc.replica},
		}}
		named := false
		for _, f := range Assess(c).Findings {
			named = named || f.Kind() == DiskStalled && f.Node == "r"
		}
		assert.Equal(t, tc.want, named, name)
		assert.Equal(t, tc.want, c.Tolerance().Nodes[1].DiskStalled, name)
	}
}

func TestOnlyTheSecondAbandonedSaveIsAFailure(t *testing.T) {
	for abandoned, fails := range map[string]bool{"0": true, "1": false, "2": true} {
		r := ParseReport(map[string]string{"rdb_last_bgsave_status": "err", "rdb_saves_abandoned": abandoned})
		assert.Equal(t, fails, r.SaveError != "", abandoned)
	}
}
