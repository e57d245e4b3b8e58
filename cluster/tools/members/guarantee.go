package members

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// Guarantee has the weakest settings of those nodes of a shard that reveal theirs.
type Guarantee struct {
	Shard       int    `json:"shard"`
	Consistency string `json:"consistency"` // "strict", "async" or "unknown"
	Persistence string `json:"persistence"` // "aof-always", "aof", "snapshots", "none" or "unknown"
}

const unknownGuarantee = "unknown"

// The values of a Guarantee, the weakest first.
var (
	consistencies = []string{"async", "strict", unknownGuarantee}
	persistences  = []string{"none", "snapshots", "aof", "aof-always", unknownGuarantee}
)

// String says what the shard's acknowledged writes survive.
func (g Guarantee) String() string {
	if g.Consistency == unknownGuarantee || g.Persistence == unknownGuarantee {
		return unknownGuarantee
	}
	failover := "strict, so a failover or a partition loses no write"
	if g.Consistency == "async" {
		failover = "async, so a failover or a partition CAN LOSE writes"
	}
	return failover + "; " + map[string]string{
		"aof-always": "the AOF survives killed processes and power failures",
		"aof":        "the AOF survives killed processes",
		"snapshots":  "without an AOF, a crash of all copies LOSES the writes since the last snapshot",
		"none":       "without files, a stop of all copies LOSES all keys",
	}[g.Persistence]
}

func persistenceOf(v session.Vitals) string {
	switch save, known := v["save"]; {
	case v["aof_enabled"] == "1" && v["appendfsync"] == "always":
		return "aof-always"
	case v["aof_enabled"] == "1":
		return "aof"
	case !known:
		return unknownGuarantee
	case save != "":
		return "snapshots"
	}
	return "none"
}

// weaker returns current if other is not in order.
func weaker(order []string, current, other string) string {
	if i := slices.Index(order, other); i >= 0 && i < slices.Index(order, current) {
		return other
	}
	return current
}

// listGuarantees describes the shards with slots. REQUIRES: nodes are sorted by shard.
func listGuarantees(nodes []NodeStatus, vitals map[string]session.Vitals) []Guarantee {
	list := []Guarantee{}
	for _, n := range nodes {
		if n.Shard == 0 {
			continue
		}
		if len(list) == 0 || list[len(list)-1].Shard != n.Shard {
			list = append(list, Guarantee{n.Shard, unknownGuarantee, unknownGuarantee})
		}
		g, v := &list[len(list)-1], vitals[n.ID]
		g.Consistency = weaker(consistencies, g.Consistency, v["cluster-consistency"])
		g.Persistence = weaker(persistences, g.Persistence, persistenceOf(v))
	}
	return list
}
