package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
)

// observation is a cluster snapshot together with what each reachable member reports about itself.
type observation struct {
	*cluster
	vitals map[string]vitals            // by node id; nil for a member that did not answer
	users  map[string]map[string]string // by node id, the ACL rules by user; nil where ACL LIST is denied
}

// vitals are the fields of a node's INFO, INFO health and CLUSTER INFO, and its observedSettings.
type vitals map[string]string

var observedSettings = append([]string{"shutdown-on-sigterm"}, health.ComparedSettings...)

func (v vitals) number(field string) int64 {
	n, _ := strconv.ParseInt(v[field], 10, 64)
	return n
}

// add copies the fields of a map reply.
func (v vitals) add(reply resp.Value) {
	for i := 0; i+1 < len(reply.Elems); i += 2 {
		v[reply.Elems[i].Text()] = reply.Elems[i+1].Text()
	}
}

// pairs parses a field of the form "a=1,b=2".
func (v vitals) pairs(field string) vitals {
	out := vitals{}
	for pair := range strings.SplitSeq(v[field], ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			out[name] = value
		}
	}
	return out
}

func (v vitals) linkUp() bool { return v["master_link_status"] == "up" }

// persists reports whether a clean shutdown leaves the node's keys on disk.
func (v vitals) persists() bool {
	return v["aof_enabled"] == "1" || v["save"] != "" && !strings.Contains(v["shutdown-on-sigterm"], "nosave")
}

// minCopies is the number of in-sync copies that the node needs to accept writes as a primary.
func (v vitals) minCopies() int {
	copies := int64(1)
	if v.number("min-replicas-max-lag") > 0 {
		copies += v.number("min-replicas-to-write")
	}
	if v["cluster-consistency"] == "strict" {
		copies = max(copies, v.number("cluster-strict-min-in-sync"))
	}
	return int(copies)
}

func (r *remote) readVitals(ctx context.Context) (vitals, error) {
	v := vitals{}
	for _, argv := range [][]string{{"INFO"}, {"INFO", "health"}, {"INFO", "archive"}, {"INFO", "standby"}, {"INFO", "search"}, {"CLUSTER", "INFO"}} {
		fields, err := r.info(ctx, argv...)
		if err != nil {
			return nil, err
		}
		maps.Copy(v, fields)
	}
	// CONFIG may be denied or renamed; the defaults are assumed then.
	if reply, err := r.call(ctx, queryTimeout, append([]string{"CONFIG", "GET"}, observedSettings...)...); err == nil {
		v.add(reply)
	}
	return v, nil
}

// readUsers returns nil if the node does not list its users.
func (r *remote) readUsers(ctx context.Context) map[string]string {
	reply, err := r.call(ctx, queryTimeout, "ACL", "LIST")
	if err != nil {
		return nil
	}
	lines := make([]string, len(reply.Elems))
	for i, line := range reply.Elems {
		lines[i] = line.Text()
	}
	return health.ParseUsers(lines)
}

// observeAt observes the cluster of the node at addr.
func (s *session) observeAt(ctx context.Context, addr string) (*observation, error) {
	entry, err := s.resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.observe(ctx, &cluster{entry: entry})
}

// observe takes a new observation over the connections of an old snapshot.
func (s *session) observe(ctx context.Context, old *cluster) (*observation, error) {
	c, err := s.refreshFromAny(ctx, old)
	if err != nil {
		return nil, err
	}
	return s.observeSnapshot(ctx, c)
}

// observeSnapshot asks the reachable members of c about themselves.
func (s *session) observeSnapshot(ctx context.Context, c *cluster) (*observation, error) {
	rs := c.live()
	all, errs := make([]vitals, len(rs)), make([]error, len(rs))
	users := make([]map[string]string, len(rs))
	s.each("querying nodes", rs, func(i int, r *remote) {
		if all[i], errs[i] = r.readVitals(ctx); errs[i] == nil {
			users[i] = r.readUsers(ctx)
		}
	})
	o := &observation{c, map[string]vitals{}, map[string]map[string]string{}}
	for i := range c.seen {
		seen := &c.seen[i]
		switch at := slices.Index(rs, c.remotes[seen.Want]); {
		case at < 0:
		case errorCode(errs[at]) == "NOPERM":
			return nil, Errorf(s.advice(errs[at]), "%s: %s", seen.Addr, explain(errs[at]))
		case errs[at] != nil:
			seen.Nodes, seen.Err = nil, explain(errs[at])
		default:
			o.vitals[seen.Want], o.users[seen.Want] = all[at], users[at]
		}
	}
	return o, nil
}

// refreshFromAny is refresh, but it changes to another entry node if the old one is down or is
// cut off from a quorum that others have.
func (s *session) refreshFromAny(ctx context.Context, old *cluster) (*cluster, error) {
	c, err := s.refresh(ctx, old, 0)
	if err == nil {
		if !c.status().QuorumLost {
			return c, nil
		}
		old = c
	}
	for _, seen := range old.seen {
		r := old.remotes[seen.Want]
		if r == old.entry || err == nil && (!c.reachable(seen.Want) || seen.Status.QuorumLost) {
			continue
		}
		if next, err := s.refresh(ctx, &cluster{entry: r, remotes: old.remotes}, 0); err == nil && myself(next.nodes).ID == seen.Want {
			return next, nil
		}
	}
	return c, err
}

// up reports whether both the caller and the cluster reach a member.
func (o *observation) up(id string) bool {
	n := manage.Find(o.nodes, id)
	return o.vitals[id] != nil && !n.Has("fail") && !n.Has("fail?")
}

// votes returns the weight of each voter.
func (o *observation) votes() map[string]int {
	votes, weights := map[string]int{}, o.vitals[myself(o.nodes).ID].pairs("cluster_voter_weights")
	for _, id := range o.status().Voters {
		votes[id] = max(int(weights.number(id)), 1) // release 0.1.0 reports no weights
	}
	if len(votes) == 0 { // Redis, or a cluster that is still forming
		for i := range o.nodes {
			if n := &o.nodes[i]; !n.Slots.Empty() {
				votes[n.ID] = 1
			}
		}
	}
	return votes
}

// inSync reports whether a member holds a current copy of its shard.
func (o *observation) inSync(n *manage.Node) bool {
	v := o.vitals[n.ID]
	switch {
	case v == nil || v["in_sync_member"] == "0": // Redis and release 0.1.0 lack the field
		return false
	case !n.Replica() || v.linkUp():
		return true
	}
	return !o.up(n.Primary) && (v["in_sync_member"] == "1" || v["master_link_down_since_seconds"] != "-1")
}

// model converts the observation to the input of the health model.
func (o *observation) model() health.Cluster {
	c, votes, open := health.Cluster{VoteHandover: o.status().Protocol >= 2}, o.votes(), openMigrations(o.seen)
	for i := range o.nodes {
		n := &o.nodes[i]
		if n.Has("handshake") {
			continue
		}
		m := n.Member()
		m.Importing = slices.ContainsFunc(open, func(move MigrationStatus) bool { return move.To == n.ID })
		m.Votes, m.InSync, m.MinCopies = votes[n.ID], o.inSync(n), o.vitals[n.ID].minCopies()
		switch at := slices.IndexFunc(o.seen, func(s manage.Seen) bool { return s.Want == n.ID }); {
		case at < 0:
			m.Unreachable = "its address is unknown"
		case o.vitals[n.ID] == nil:
			m.Unreachable = cmp.Or(o.seen[at].Err, "another node answers at its address")
		default:
			m.Report = health.ParseReport(o.vitals[n.ID])
			m.Report.Users = o.users[n.ID]
			m.Report.WriteError = cmp.Or(o.seen[at].Status.PersistError, m.Report.WriteError) // Redis reveals MISCONF only to PING
			m.Report.OpenSlots = 0                                                            // manage.Check names the slots
		}
		c.Members = append(c.Members, m)
		delete(votes, n.ID)
	}
	c.LostVotes = slices.Collect(maps.Values(votes))
	return c
}

// assess returns the health verdict, and the same findings as a report with the next steps.
func (o *observation) assess() (health.Verdict, *manage.Report) {
	c, views := o.model(), manage.Diagnose(o.seen)
	// Diagnose applies some of the model's rules to less input. Only what it finds by comparing views is new.
	c.Observed = slices.DeleteFunc(views.Findings, func(f health.Finding) bool { return slices.Contains(health.Kinds, f.Kind()) })
	for i := range o.nodes {
		// The cause may be the caller's network, in which case the cluster is healthier than its status.
		if n := &o.nodes[i]; o.vitals[n.ID] == nil && n.Linked && !n.Has("fail") && !n.Has("fail?") && !n.Has("handshake") {
			c.Observed = append(c.Observed, health.ObserverLimited.Findingf(n.ID,
				"%s counts as down, but is still connected to the cluster bus; if this persists, check access to its client port from this machine", n.Addr()))
		}
	}
	verdict := health.Assess(c)
	report := &manage.Report{Agree: views.Agree, Covered: views.Covered, Missing: views.Missing, Problems: []string{}, Warnings: []string{}, Advice: views.Advice}
	report.Add(verdict.Findings...)
	return verdict, report
}
