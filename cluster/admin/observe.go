package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/tolerance"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// observation is a cluster snapshot together with what each reachable member reports about itself.
type observation struct {
	*cluster
	vitals map[string]vitals // by node id; nil for a member that did not answer
}

// vitals are the fields of a node's INFO and CLUSTER INFO, and its observedSettings.
type vitals map[string]string

var observedSettings = []string{"cluster-consistency", "cluster-strict-min-in-sync", "min-replicas-to-write", "min-replicas-max-lag", "save", "shutdown-on-sigterm"}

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
	for _, argv := range [][]string{{"INFO"}, {"CLUSTER", "INFO"}} {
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
	rs := c.live()
	all, errs := make([]vitals, len(rs)), make([]error, len(rs))
	s.each("querying nodes", rs, func(i int, r *remote) { all[i], errs[i] = r.readVitals(ctx) })
	o := &observation{c, map[string]vitals{}}
	for i := range c.seen {
		seen := &c.seen[i]
		switch at := slices.Index(rs, c.remotes[seen.Want]); {
		case at < 0:
		case errorCode(errs[at]) == "NOPERM":
			return nil, Errorf(s.advice(errs[at]), "%s: %s", seen.Addr, explain(errs[at]))
		case errs[at] != nil:
			seen.Nodes, seen.Err = nil, explain(errs[at])
		default:
			o.vitals[seen.Want] = all[at]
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

// model converts the observation to the input of package tolerance.
func (o *observation) model() tolerance.Cluster {
	m, votes := tolerance.Cluster{Unassigned: slot.Count, VoteHandover: o.status().Protocol >= 2}, o.votes()
	open := openMigrations(o.seen)
	for i := range o.nodes {
		n := &o.nodes[i]
		if n.Has("handshake") {
			continue
		}
		cannotPersist := slices.ContainsFunc(o.seen, func(s manage.Seen) bool { return s.Want == n.ID && s.Status.PersistError != "" })
		importing := slices.ContainsFunc(open, func(move MigrationStatus) bool { return move.To == n.ID })
		m.Unassigned -= n.Slots.Len()
		m.Nodes = append(m.Nodes, tolerance.Node{ID: n.ID, Addr: n.Addr(), Host: n.Host, Zone: n.Zone, Primary: n.Primary,
			OwnsSlots: !n.Slots.Empty(), Importing: importing, Votes: votes[n.ID], Up: o.up(n.ID), InSync: o.inSync(n),
			NoFailover: n.Has("nofailover") || cannotPersist, MinCopies: o.vitals[n.ID].minCopies()})
		delete(votes, n.ID)
	}
	for id, weight := range votes { // forgotten nodes that still have a vote
		m.Nodes = append(m.Nodes, tolerance.Node{ID: id, Votes: weight})
	}
	return m
}
