package core

import (
	"github.com/sextantdb/sextant/bus"
)

// office says whether this node is the primary of its shard.
type office struct {
	*env
	chosen *chosenState // read only

	leading bool   // the result of leads at the last step; only leader changes it
	fence   uint64 // the highest epoch in which this node has proposed itself; it does not lead in an older one. Durable.
}

// leads reports whether rec names this incarnation as the primary, in an epoch that this node has not fenced off.
func (o *office) leads(rec *bus.Rec) bool {
	return !rec.IsZero() && rec.Primary == o.member() && !o.rules.fenced(rec, o.fence)
}

// marker is what this node appends to the replication stream while it leads.
func (o *office) marker() bus.Marker {
	return bus.Marker{Era: Era(o.chosen.voterVer), Epoch: o.chosen.myRec().Epoch, Boot: o.boot}
}
