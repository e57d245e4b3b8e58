package api

import (
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/console/internal/timeline"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/topology"
)

// member is a node of the cluster, or the standalone node.
type member struct {
	ID      string      `json:"id"`
	Addr    string      `json:"addr"`
	Name    string      `json:"name,omitempty"`
	Zone    string      `json:"zone,omitempty"`
	Shard   string      `json:"shard"`
	Replica bool        `json:"replica"`
	Witness bool        `json:"witness"`
	Health  string      `json:"health"`
	InSync  bool        `json:"in_sync"`
	Votes   int         `json:"votes"`
	Me      bool        `json:"me"`
	Slots   [][2]uint16 `json:"slots,omitempty"`
	// ShardNumber and Condition are those of sextant cluster status.
	ShardNumber int              `json:"shard_number"`
	Condition   health.Condition `json:"condition"`

	node *topology.Node // nil in standalone mode
}

// isLedBy reports whether other is now the primary of the shard that m led.
func (m member) isLedBy(other member) bool {
	return other.Shard == m.Shard && !other.Replica && (len(other.Slots) > 0 || len(m.Slots) == 0 && other.ID == m.ID)
}

var healthNames = [...]string{topology.Online: "online", topology.Suspect: "suspect", topology.Failed: "failed"}

func nodeAddr(n *topology.Node, preferTLS bool) string {
	return net.JoinHostPort(n.IP, strconv.Itoa(int(n.ClientPort(preferTLS))))
}

func (s *server) self() member {
	return member{ID: "self", Addr: s.Settings().Addr, Health: healthNames[topology.Online], Me: true}
}

// members returns the only nodes that the console connects to, sorted by id.
func (s *server) members() []member {
	if s.view == nil {
		return []member{s.self()}
	}
	return s.membersOf(s.view())
}

func (s *server) membersOf(v *topology.View) (all []member) {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Handshake {
			continue
		}
		m := member{
			ID: n.ID.String(), Addr: nodeAddr(n, false), Name: n.Name, Zone: n.Zone, Shard: n.Shard.String(), Witness: n.Witness,
			Replica: n.Role == topology.RoleReplica, Health: healthNames[n.Health], InSync: n.InSync, Me: n.Myself, node: n,
		}
		if n.Myself && n.IP == "" {
			m.Addr = s.Settings().Addr
		}
		if at := slices.Index(v.Voters, n.ID); at >= 0 && at < len(v.VoterWeights) {
			m.Votes = v.VoterWeights[at]
		}
		for _, r := range n.Ranges {
			m.Slots = append(m.Slots, [2]uint16{r.First, r.Last})
		}
		all = append(all, m)
	}
	return all
}

// primaries returns the members that can hold keys of their own. One without slots may be importing its first.
func (s *server) primaries() []member {
	return slices.DeleteFunc(s.members(), func(m member) bool {
		return m.Replica || m.Witness || len(m.Slots) == 0 && m.Health != healthNames[topology.Online]
	})
}

type overviewReply struct {
	Cluster   bool                `json:"cluster"`
	Sentinel  bool                `json:"sentinel"`
	Status    string              `json:"status"` // healthy, degraded or down
	Reason    string              `json:"reason,omitempty"`
	Findings  []health.Finding    `json:"findings"`
	Nodes     []member            `json:"nodes"`
	Tolerance *tolerance.Report   `json:"tolerance,omitempty"`
	Archive   *health.Archive     `json:"archive,omitempty"`
	Standby   *health.Standby     `json:"standby,omitempty"`
	Timeline  []timeline.Entry    `json:"timeline,omitempty"`
	User      string              `json:"user,omitempty"`
	Guest     bool                `json:"guest"` // statistics need no login
	Types     []string            `json:"types"` // the data types
	Writes    bool                `json:"writes"`
	Editors   map[string]editForm `json:"editors"` // by type

	Guarantees []guarantee `json:"guarantees,omitempty"` // by shard number
}

// guarantee adds the words of sextant cluster status.
type guarantee struct {
	health.Guarantee
	Text string `json:"text"`
}

// overview does not depend on another node, so it responds during any failure.
func (s *server) overview(r *http.Request, _ none) (overviewReply, error) {
	user, _ := s.user(r)
	o := overviewReply{User: user.User, Guest: s.admit(r, guest) == nil, Types: typeNames()}
	o.Writes, o.Editors = s.Settings().Writes, editForms()
	var verdict health.Verdict
	if s.view == nil {
		o.Nodes, o.Sentinel = s.members(), s.Settings().Sentinel
		verdict = health.AssessStandalone(o.Nodes[0].ID, o.Nodes[0].Addr, visibleReport(s.ownReport(), o.User != ""))
	} else {
		reports := s.memberReports(r)
		v := s.view()
		verdict = s.assess(v, reports, o.User != "")
		o.Cluster, o.Nodes, o.Tolerance, o.Timeline = true, s.membersOf(v), &verdict.Tolerance, s.timeline.Entries()
	}
	o.Status, o.Findings, o.Archive, o.Standby = string(verdict.State), verdict.Findings, verdict.Archive, verdict.Standby
	if verdict.State != health.StateHealthy {
		o.Reason = verdict.Findings[0].Summary
	}
	for _, g := range verdict.Guarantees {
		o.Guarantees = append(o.Guarantees, guarantee{g, g.String()})
	}
	for i := range o.Nodes {
		m := verdict.Members[o.Nodes[i].ID]
		o.Nodes[i].ShardNumber, o.Nodes[i].Condition = m.Shard, m.Condition
	}
	return o, nil
}
