package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/resp"
)

// Observation is a cluster snapshot together with what each reachable member reports about itself.
type Observation struct {
	*Cluster
	Vitals map[string]Vitals            // by node id; nil for a member that did not answer
	users  map[string]map[string]string // by node id, the ACL rules by user; nil where ACL LIST is denied
}

// Vitals are the fields of a node's INFO, INFO health and CLUSTER INFO, and its observedSettings.
type Vitals map[string]string

var observedSettings = append([]string{"shutdown-on-sigterm"}, health.ComparedSettings...)

func (v Vitals) Number(field string) int64 {
	n, _ := strconv.ParseInt(v[field], 10, 64)
	return n
}

// Add copies the fields of a map reply.
func (v Vitals) Add(reply resp.Value) {
	for i := 0; i+1 < len(reply.Elems); i += 2 {
		v[reply.Elems[i].Text()] = reply.Elems[i+1].Text()
	}
}

// Pairs parses a field of the form "a=1,b=2".
func (v Vitals) Pairs(field string) Vitals {
	out := Vitals{}
	for pair := range strings.SplitSeq(v[field], ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			out[name] = value
		}
	}
	return out
}

func (v Vitals) LinkUp() bool { return v["master_link_status"] == "up" }

// Persists reports whether a clean shutdown leaves the node's keys on disk.
func (v Vitals) Persists() bool {
	return v["aof_enabled"] == "1" || v["save"] != "" && !strings.Contains(v["shutdown-on-sigterm"], "nosave")
}

// minCopies is the number of in-sync copies that the node needs to accept writes as a primary.
func (v Vitals) minCopies() int {
	copies := int64(1)
	if v.Number("min-replicas-max-lag") > 0 {
		copies += v.Number("min-replicas-to-write")
	}
	if v["cluster-consistency"] == "strict" {
		copies = max(copies, v.Number("cluster-strict-min-in-sync"))
	}
	return int(copies)
}

func (r *Remote) readVitals(ctx context.Context) (Vitals, error) {
	v := Vitals{}
	for _, argv := range [][]string{{"INFO"}, {"INFO", "health"}, {"INFO", "archive"}, {"INFO", "standby"}, {"INFO", "search"}, {"CLUSTER", "INFO"}} {
		fields, err := r.Info(ctx, argv...)
		if err != nil {
			return nil, err
		}
		maps.Copy(v, fields)
	}
	// CONFIG may be denied or renamed; the defaults are assumed then.
	if reply, err := r.Call(ctx, QueryTimeout, append([]string{"CONFIG", "GET"}, observedSettings...)...); err == nil {
		v.Add(reply)
	}
	return v, nil
}

// readUsers returns nil if the node does not list its users.
func (r *Remote) readUsers(ctx context.Context) map[string]string {
	reply, err := r.Call(ctx, QueryTimeout, "ACL", "LIST")
	if err != nil {
		return nil
	}
	lines := make([]string, len(reply.Elems))
	for i, line := range reply.Elems {
		lines[i] = line.Text()
	}
	return health.ParseUsers(lines)
}

// ObserveAt observes the cluster of the node at addr.
func (s *Session) ObserveAt(ctx context.Context, addr string) (*Observation, error) {
	entry, err := s.Resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.Observe(ctx, &Cluster{Entry: entry})
}

// Observe takes a new observation over the connections of an old snapshot.
func (s *Session) Observe(ctx context.Context, old *Cluster) (*Observation, error) {
	c, err := s.RefreshFromAny(ctx, old)
	if err != nil {
		return nil, err
	}
	return s.observeSnapshot(ctx, c)
}

// observeSnapshot asks the reachable members of c about themselves.
func (s *Session) observeSnapshot(ctx context.Context, c *Cluster) (*Observation, error) {
	rs := c.Live()
	all, errs := make([]Vitals, len(rs)), make([]error, len(rs))
	users := make([]map[string]string, len(rs))
	s.Each("querying nodes", rs, func(i int, r *Remote) {
		all[i], errs[i] = r.readVitals(ctx)
		if errs[i] == nil {
			users[i] = r.readUsers(ctx)
		}
	})
	o := &Observation{c, map[string]Vitals{}, map[string]map[string]string{}}
	for i := range c.Seen {
		seen := &c.Seen[i]
		switch at := slices.Index(rs, c.Remotes[seen.Want]); {
		case at < 0:
		case ErrorCode(errs[at]) == "NOPERM":
			return nil, Errorf(Advice(&s.Options, errs[at]), "%s: %s", seen.Addr, Explain(errs[at]))
		case errs[at] != nil:
			seen.Nodes, seen.Err = nil, Explain(errs[at])
		default:
			o.Vitals[seen.Want], o.users[seen.Want] = all[at], users[at]
		}
	}
	return o, nil
}

// RefreshFromAny is refresh, but it changes to another entry node if the old one is down or is
// cut off from a quorum that others have.
func (s *Session) RefreshFromAny(ctx context.Context, old *Cluster) (*Cluster, error) {
	c, err := s.Refresh(ctx, old, 0)
	if err == nil {
		if !c.Status().QuorumLost {
			return c, nil
		}
		old = c
	}
	for _, seen := range old.Seen {
		r := old.Remotes[seen.Want]
		if r == old.Entry || err == nil && (!c.Reachable(seen.Want) || seen.Status.QuorumLost) {
			continue
		}
		if next, err := s.Refresh(ctx, &Cluster{Entry: r, Remotes: old.Remotes}, 0); err == nil && Myself(next.Nodes).ID == seen.Want {
			return next, nil
		}
	}
	return c, err
}

// Up reports whether both the caller and the cluster reach a member.
func (o *Observation) Up(id string) bool {
	n := manage.Find(o.Nodes, id)
	return o.Vitals[id] != nil && !n.Has("fail") && !n.Has("fail?")
}

// Votes returns the weight of each voter.
func (o *Observation) Votes() map[string]int {
	votes, weights := map[string]int{}, o.Vitals[Myself(o.Nodes).ID].Pairs("cluster_voter_weights")
	for _, id := range o.Status().Voters {
		votes[id] = max(int(weights.Number(id)), 1) // the first voters of a cluster have no weights
	}
	if len(votes) == 0 { // Redis, or a cluster that is still forming
		for i := range o.Nodes {
			if n := &o.Nodes[i]; !n.Slots.Empty() {
				votes[n.ID] = 1
			}
		}
	}
	return votes
}

// InSync reports whether a member holds a current copy of its shard.
func (o *Observation) InSync(n *nodelist.Node) bool {
	v := o.Vitals[n.ID]
	switch {
	case v == nil || v["in_sync_member"] == "0": // Redis lacks the field
		return false
	case !n.Replica() || v.LinkUp():
		return true
	}
	return !o.Up(n.Primary) && (v["in_sync_member"] == "1" || v["master_link_down_since_seconds"] != "-1")
}

// Model converts the observation to the input of the health model.
func (o *Observation) Model() health.Cluster {
	c, votes, open := health.Cluster{VoteHandover: o.Status().Protocol >= 2}, o.Votes(), OpenMigrations(o.Seen)
	for i := range o.Nodes {
		n := &o.Nodes[i]
		if n.Has("handshake") {
			continue
		}
		m := n.Member()
		m.Importing = slices.ContainsFunc(open, func(move MigrationStatus) bool { return move.To == n.ID })
		m.Votes, m.InSync, m.MinCopies = votes[n.ID], o.InSync(n), o.Vitals[n.ID].minCopies()
		switch at := slices.IndexFunc(o.Seen, func(s manage.Seen) bool { return s.Want == n.ID }); {
		case at < 0:
			m.Unreachable = "its address is unknown"
		case o.Vitals[n.ID] == nil:
			m.Unreachable = cmp.Or(o.Seen[at].Err, "another node answers at its address")
		default:
			m.Report = health.ParseReport(o.Vitals[n.ID])
			m.Report.Users = o.users[n.ID]
			m.Report.WriteError = cmp.Or(o.Seen[at].Status.PersistError, m.Report.WriteError) // Redis reveals MISCONF only to PING
			m.Report.OpenSlots = 0                                                            // manage.Check names the slots
		}
		c.Members = append(c.Members, m)
		delete(votes, n.ID)
	}
	c.LostVotes = slices.Collect(maps.Values(votes))
	return c
}

// Assess returns the health verdict, and the same findings as a report with the next steps.
func (o *Observation) Assess() (health.Verdict, *manage.Report) {
	c, views := o.Model(), manage.Diagnose(o.Seen)
	// Diagnose applies some of the model's rules to less input. Only what it finds by comparing views is new.
	c.Observed = slices.DeleteFunc(views.Findings, func(f health.Finding) bool { return slices.Contains(health.Kinds, f.Kind()) })
	for i := range o.Nodes {
		// The cause may be the caller's network, in which case the cluster is healthier than its status.
		n := &o.Nodes[i]
		loading := slices.ContainsFunc(o.Seen, func(s manage.Seen) bool { return s.Want == n.ID && s.Status.Loading })
		if o.Vitals[n.ID] == nil && !loading && n.Linked && !n.Has("fail") && !n.Has("fail?") && !n.Has("handshake") {
			c.Observed = append(c.Observed, health.ObserverLimited.Findingf(n.ID,
				"%s counts as down, but is still connected to the cluster bus; if this persists, check access to its client port from this machine", n.Addr()))
		}
	}
	c.Observed = append(c.Observed, o.clockFindings()...)
	c.Observed = append(c.Observed, o.releaseFindings()...)
	c.Observed = append(c.Observed, o.zoneFindings(&c, nil)...)
	verdict := health.Assess(c)
	report := &manage.Report{Agree: views.Agree, Covered: views.Covered, Missing: views.Missing, Problems: []string{}, Warnings: []string{}, Advice: views.Advice}
	report.Add(verdict.Findings...)
	return verdict, report
}

// BuildsIndexes reports whether the node, as a primary, would make queries wait or run slowly.
func (v Vitals) BuildsIndexes() bool { return v.Number("search_indexes_building") > 0 }

func (v Vitals) Snapshotting() bool {
	return v["rdb_bgsave_in_progress"] == "1" || v["aof_rewrite_in_progress"] == "1"
}

func (v Vitals) Version() string { return cmp.Or(v[v["server_name"]+"_version"], v["redis_version"]) }
