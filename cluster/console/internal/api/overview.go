package api

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/console/internal/timeline"
	"github.com/sextantdb/sextant/cluster/internal/tolerance"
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

	node *topology.Node // nil in standalone mode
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
	Nodes     []member            `json:"nodes"`
	Tolerance *tolerance.Report   `json:"tolerance,omitempty"`
	Timeline  []timeline.Entry    `json:"timeline,omitempty"`
	User      string              `json:"user,omitempty"`
	Guest     bool                `json:"guest"` // statistics need no login
	Types     []string            `json:"types"` // the data types
	Writes    bool                `json:"writes"`
	Editors   map[string]editForm `json:"editors"` // by type
}

// overview contacts no node, so it responds during any failure.
func (s *server) overview(r *http.Request, _ none) (overviewReply, error) {
	user, _ := s.user(r)
	o := overviewReply{Status: "healthy", User: user.User, Guest: s.admit(r, guest) == nil, Types: typeNames()}
	o.Writes, o.Editors = s.Settings().Writes, editForms()
	if s.view == nil {
		o.Nodes, o.Sentinel = s.members(), s.Settings().Sentinel
		return o, nil
	}
	v := s.view()
	report := tolerance.Assess(tolerance.FromView(v, max(s.Settings().MinCopies, 1)))
	o.Cluster, o.Nodes, o.Tolerance = true, s.membersOf(v), &report
	o.Status, o.Reason = status(cmp.Or(report.Outage, v.Reason), o.Nodes)
	o.Timeline = s.timeline.Entries()
	return o, nil
}

func status(outage string, members []member) (level, reason string) {
	if outage != "" {
		return "down", outage
	}
	hasSlots := map[string]bool{}
	for _, m := range members {
		if m.Health != healthNames[topology.Online] {
			return "degraded", m.Addr + " is not responding"
		}
		hasSlots[m.Shard] = hasSlots[m.Shard] || len(m.Slots) > 0
	}
	for _, m := range members {
		if m.Replica && !m.InSync && hasSlots[m.Shard] {
			return "degraded", m.Addr + " is not in sync"
		}
	}
	return "healthy", ""
}
