package members

import (
	"cmp"
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func readMigrations(ctx context.Context, s *session.Session, o *session.Observation) []session.MigrationStatus {
	_, rs := o.Primaries()
	exports := make([][]session.MigrationStatus, len(rs))
	s.Each("querying migrations", rs, func(i int, r *session.Remote) { exports[i] = runningExports(ctx, r) })
	all := append(session.OpenMigrations(o.Seen), slices.Concat(exports...)...)
	for i := range all {
		for _, id := range []*string{&all[i].From, &all[i].To} {
			if n := manage.Find(o.Nodes, *id); n != nil {
				*id = n.Addr()
			}
		}
	}
	slices.SortStableFunc(all, func(a, b session.MigrationStatus) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	return all
}

// runningExports lists a node's outgoing atomic migrations, with nodes named by id.
func runningExports(ctx context.Context, r *session.Remote) (out []session.MigrationStatus) {
	reply, _ := r.Call(ctx, session.QueryTimeout, "CLUSTER", "GETSLOTMIGRATIONS") // a server without the command has none
	for _, job := range reply.Elems {
		v := session.Vitals{}
		v.Add(job)
		if v["operation"] == "EXPORT" && !slices.Contains([]string{"success", "failed", "cancelled"}, v["state"]) {
			out = append(out, session.MigrationStatus{
				From: v["source_node"], To: v["target_node"], Slots: v["slot_ranges"], State: v["state"],
				KeysDone: v.Number("keys_done"), KeysTotal: v.Number("keys_total"),
			})
		}
	}
	return out
}
