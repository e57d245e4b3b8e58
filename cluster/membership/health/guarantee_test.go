package health

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestGuaranteeIsThatOfTheWeakestNode(t *testing.T) {
	vitals := map[string]map[string]string{
		"default": {"cluster-consistency": "strict", "aof_enabled": "1", "appendfsync": "everysec", "save": "3600 1"},
		"always":  {"cluster-consistency": "strict", "aof_enabled": "1", "appendfsync": "always", "save": ""},
		"old":     {"cluster-consistency": "async", "aof_enabled": "0", "appendfsync": "always", "save": "3600 1"},
		"cache":   {"cluster-consistency": "async", "aof_enabled": "0", "save": ""},
	}
	c := Cluster{Members: []Member{{ID: "without slots", Report: ParseReport(vitals["cache"])}}}
	for i, kinds := range [][]string{{"always", "default"}, {"default", "old"}, {"always", "dead"}, {"cache"}, {"dead"}} {
		primary := Member{ID: strconv.Itoa(i), Report: ParseReport(vitals[kinds[0]])}
		primary.Slots.Add(slot.Slot(i))
		c.Members = append(c.Members, primary)
		for _, kind := range kinds[1:] {
			c.Members = append(c.Members, Member{ID: kind, Replica: true, Primary: primary.ID, Report: ParseReport(vitals[kind])})
		}
	}
	got := Assess(c).Guarantees
	require.Equal(t, []Guarantee{
		{1, "strict", "aof"}, {2, "async", "snapshots"}, {3, "strict", "aof-always"}, {4, "async", "none"}, {5, "unknown", "unknown"},
	}, got)
	require.NotContains(t, got[0].String(), "LOSE")
	require.Regexp(t, "failover.*CAN LOSE.*LOSES the writes since the last snapshot", got[1].String())
	require.Equal(t, "unknown", got[4].String())
}
