package session

import (
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// MigrationStatus is a slot migration in progress.
type MigrationStatus struct {
	From      string `json:"from"`
	To        string `json:"to"`
	Slots     string `json:"slots"`
	State     string `json:"state"` // "open" for a key-by-key migration, otherwise the state of the atomic one
	KeysDone  int64  `json:"keys_done,omitempty"`
	KeysTotal int64  `json:"keys_total,omitempty"`
}

// OpenMigrations lists the slots that are open on their source or their target, with nodes named by id.
func OpenMigrations(seen []manage.Seen) []MigrationStatus {
	open := map[[2]string]*slot.Set{}
	mark := func(from, to string, s slot.Slot) {
		pair := [2]string{from, to}
		if open[pair] == nil {
			open[pair] = new(slot.Set)
		}
		open[pair].Add(s)
	}
	for i := range seen {
		n := Myself(seen[i].Nodes)
		if n.Replica() {
			continue
		}
		for _, o := range n.Migrating {
			mark(n.ID, o.Peer, o.Slot)
		}
		for _, o := range n.Importing {
			mark(o.Peer, n.ID, o.Slot)
		}
	}
	out := []MigrationStatus{}
	for pair, slots := range open {
		out = append(out, MigrationStatus{From: pair[0], To: pair[1], Slots: slots.String(), State: "open"})
	}
	return out
}
