package health

import (
	"cmp"
	"slices"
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

func (r *Report) persistence() string {
	switch save, known := r.Settings["save"]; {
	case r.AOF && r.Settings["appendfsync"] == "always":
		return "aof-always"
	case r.AOF:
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

// guarantees describes the shards with slots. shards has their numbers by the id of their primaries.
func (c *Cluster) guarantees(shards map[string]int) []Guarantee {
	list := make([]Guarantee, len(shards))
	for i := range list {
		list[i] = Guarantee{i + 1, unknownGuarantee, unknownGuarantee}
	}
	for i := range c.Members {
		m := &c.Members[i]
		if shard := shards[cmp.Or(m.Primary, m.ID)]; shard > 0 {
			g, r := &list[shard-1], m.report()
			g.Consistency = weaker(consistencies, g.Consistency, r.Settings["cluster-consistency"])
			g.Persistence = weaker(persistences, g.Persistence, r.persistence())
		}
	}
	return list
}
