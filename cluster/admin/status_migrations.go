package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/manage"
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

func (s *session) migrations(ctx context.Context, o *observation) []MigrationStatus {
	_, rs := o.primaries()
	exports := make([][]MigrationStatus, len(rs))
	s.each("querying migrations", rs, func(i int, r *remote) { exports[i] = r.runningExports(ctx) })
	all := append(openMigrations(o.seen), slices.Concat(exports...)...)
	for i := range all {
		for _, id := range []*string{&all[i].From, &all[i].To} {
			if n := manage.Find(o.nodes, *id); n != nil {
				*id = n.Addr()
			}
		}
	}
	slices.SortStableFunc(all, func(a, b MigrationStatus) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	return all
}

// runningExports lists a node's outgoing atomic migrations, with nodes named by id.
func (r *remote) runningExports(ctx context.Context) (out []MigrationStatus) {
	reply, _ := r.call(ctx, queryTimeout, "CLUSTER", "GETSLOTMIGRATIONS") // a server without the command has none
	for _, job := range reply.Elems {
		v := vitals{}
		v.add(job)
		if v["operation"] == "EXPORT" && !slices.Contains([]string{"success", "failed", "cancelled"}, v["state"]) {
			out = append(out, MigrationStatus{v["source_node"], v["target_node"], v["slot_ranges"], v["state"], v.number("keys_done"), v.number("keys_total")})
		}
	}
	return out
}

// openMigrations lists the slots that are open on their source or their target, with nodes named by id.
func openMigrations(seen []manage.Seen) []MigrationStatus {
	open := map[[2]string]*slot.Set{}
	mark := func(from, to string, s slot.Slot) {
		pair := [2]string{from, to}
		if open[pair] == nil {
			open[pair] = new(slot.Set)
		}
		open[pair].Add(s)
	}
	for i := range seen {
		n := myself(seen[i].Nodes)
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
