package config

import (
	"slices"
	"strings"
)

// SlotStats is the value of cluster-slot-stats-enabled: the set of optional statistics that CLUSTER SLOT-STATS reports.
type SlotStats uint8

// The members of SlotStats.
const (
	SlotStatsCPU SlotStats = 1 << iota
	SlotStatsNet
	SlotStatsMemory
)

var slotStatsNames = []named[SlotStats]{
	{"no", 0}, {"yes", SlotStatsCPU | SlotStatsNet | SlotStatsMemory}, {"cpu", SlotStatsCPU}, {"net", SlotStatsNet}, {"mem", SlotStatsMemory},
}

func (s SlotStats) String() string {
	var words []string
	for _, n := range slotStatsNames {
		if n.value == s {
			return n.name
		}
		if n.value != 0 && s&n.value == n.value {
			words = append(words, n.name)
		}
	}
	return strings.Join(words, " ")
}

func slotStatsDirective(name, doc string) *directive {
	return &directive{
		name: name, doc: doc, flags: mutable | multi, accepts: joinNames(slotStatsNames),
		initial: func(v *Values) { v.ClusterSlotStatsEnabled = 0 },
		get:     func(v *Values) string { return v.ClusterSlotStatsEnabled.String() },
		set: func(v *Values, words []string, _ setting) error {
			if len(words) == 0 {
				return notOneOf(slotStatsNames)
			}
			var set SlotStats
			for _, w := range words {
				i := slices.IndexFunc(slotStatsNames, func(n named[SlotStats]) bool { return strings.EqualFold(n.name, w) })
				if i < 0 {
					return notOneOf(slotStatsNames)
				}
				set |= slotStatsNames[i].value
			}
			v.ClusterSlotStatsEnabled = set
			return nil
		},
	}
}
