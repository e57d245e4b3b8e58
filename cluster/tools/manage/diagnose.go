package manage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

// Diagnose extends Check, which judges the configuration, by whether the nodes serve requests. It
// also fills in Report.Advice.
func Diagnose(seen []Seen) *Report {
	r := Check(seen)
	var view *Seen
	for i := range seen {
		s := &seen[i]
		if !s.answered() {
			continue
		}
		if view == nil {
			view = s
		}
		r.judgeStatus(s)
	}
	if view == nil {
		return r
	}
	missing := strings.Join(missingVoters(seen, view.Nodes), ", ")
	switch {
	case len(view.Nodes) == 1 && len(view.Status.Voters) == 0 && !ownsSlots(view.Nodes):
		remedy := "Use sextant cluster create or add-node."
		if view.Status.Seeded {
			remedy = "It has cluster-seeds, and its CLUSTER INFO gives the reason."
		}
		r.advise("%s has not joined a cluster. %s", view.Addr, remedy)
		return r
	case view.Status.Seeded && !slices.ContainsFunc(seen, func(s Seen) bool { return len(s.Status.Voters) > 0 }):
		r.advise("The cluster is still forming. Start the missing nodes; cluster_formation_reason in CLUSTER INFO says what each node waits for.")
		return r
	case quorumLost(seen):
		lost := health.QuorumLost.Findingf("", "the cluster has lost its quorum; missing voters: %s", missing)
		r.Findings, r.Problems = slices.Insert(r.Findings, 0, lost), slices.Insert(r.Problems, 0, lost.Summary)
		if view.Status.Isolated {
			r.advise("%s has not reached another member since it started. Start the others or restore the network. If their addresses have changed, "+
				"send it CLUSTER MEET NEW_IP NEW_PORT for each of them. If they are gone for good, see \"Recover a lost quorum\" in the manual.", view.Addr)
			return r
		}
		if view.Status.Protocol >= 2 {
			r.advise("Start the missing voters or restore the network. Send CLUSTER MEET for one that has a new address. "+
				"Only if they are gone for good, run: sextant cluster fix %s", view.Addr)
			return r
		}
	case missing != "":
		r.Add(health.VotersMissing.Findingf("", "missing voters: %s", missing))
	}
	r.adviseOnMembers(seen, view)
	// Slots that a missing member may still hold must not be assigned empty.
	if doubtful := Doubtful(seen); !doubtful.Empty() && !slices.ContainsFunc(view.Nodes, func(n nodelist.Node) bool { return !n.Slots.Empty() && !Reachable(seen, n.ID) }) {
		r.advise("If no migration is running, sextant cluster fix closes open slots and assigns uncovered ones.")
	}
	if !r.OK() && len(r.Advice) == 0 {
		r.advise("Check that the nodes reach each other's bus ports, and read their logs. A failover in progress ends within cluster-node-timeout.")
	}
	if r.OK() {
		r.Advice = nil
	}
	return r
}

func (r *Report) advise(format string, args ...any) {
	r.Advice = append(r.Advice, fmt.Sprintf(format, args...))
}

func (r *Report) judgeStatus(s *Seen) {
	m := health.Member{ID: s.Want, Addr: s.Addr, Report: &health.Report{ClusterDown: s.Status.Down, NotServing: s.Status.NotServing, WriteError: s.Status.PersistError}}
	m.Report.Wait = s.Status.Wait
	if me := Find(s.Nodes, self(s.Nodes)); me != nil {
		m.Slots = me.Slots
	}
	r.Add(m.Serving()...)
}

// adviseOnMembers gives the next step for each unreachable node.
func (r *Report) adviseOnMembers(seen []Seen, view *Seen) {
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if n.Has("handshake") {
			continue
		}
		if Reachable(seen, n.ID) {
			if i := slices.IndexFunc(seen, func(s Seen) bool { return s.answered() && s.Status.WaitsFor == n.ID }); i >= 0 {
				r.advise("Read the log of %s. %s is %s.", n.Addr(), seen[i].Addr, seen[i].Status.Wait)
			}
			continue
		}
		if advice := loadingAdvice(seen, n); advice != "" {
			r.advise("%s", advice)
			continue
		}
		if slices.ContainsFunc(seen, func(s Seen) bool { return slices.Contains(s.Status.stalledDisks, n.ID) }) {
			r.advise("%s", health.DiskAdvice)
			continue
		}
		start := startAdvice(seen, n)
		if waiter := waitingBeside(seen, view.Nodes, n); waiter != nil { // removing n or promoting just any replica could lose data
			r.advise("%s. %s is %s.", start, waiter.Addr, waiter.Status.Wait)
			continue
		}
		remedy := fmt.Sprintf("run: sextant cluster del-node %s %s", view.Addr, n.ID)
		primary := cmp.Or(Find(view.Nodes, n.Primary), n)
		switch replicas := SurvivingReplicas(seen, view.Nodes, primary.ID); {
		case primary.Slots.Empty(), n != primary && (Reachable(seen, primary.ID) || len(replicas) > 0):
		case len(replicas) > 0:
			remedy = "and no replica is elected, send CLUSTER FAILOVER TAKEOVER to " + replicas[0].Addr()
		case view.Status.Protocol == 1:
			remedy = "restore its data directory from a backup."
		default:
			r.advise("%s: no running node serves slots %s, and its files may hold their keys. "+
				"Only if no disk of that shard survives, see \"Recover a lost shard\" in the manual.", start, primary.Slots.Brief())
			continue
		}
		r.advise("%s. If it is gone for good, %s", start, remedy)
	}
}

// startAdvice asks the operator to start n, which needs another address if a different node has taken its own.
func startAdvice(seen []Seen, n *nodelist.Node) string {
	i := slices.IndexFunc(seen, func(s Seen) bool { return s.Want == n.ID && s.Err == "" })
	if i < 0 {
		return "Start " + n.Addr()
	}
	return fmt.Sprintf("Another node (%s) answers at %s. If the directory of %s survives, start that node at a free address", self(seen[i].Nodes), n.Addr(), n.ID)
}

// loadingAdvice returns the next step for a node that runs but has no data to serve yet, or "".
func loadingAdvice(seen []Seen, n *nodelist.Node) string {
	switch i := slices.IndexFunc(seen, func(s Seen) bool { return s.Want == n.ID }); {
	case i < 0 || !seen[i].Status.Loading:
		return ""
	case seen[i].Status.Damaged:
		return n.Addr() + " has damaged data files. " + health.RepairAdvice
	}
	return "Wait until " + n.Addr() + " has loaded its data. If INFO persistence shows no progress, read its log."
}

// waitingBeside returns a node that waits for n or else for another node of n's shard, or nil.
func waitingBeside(seen []Seen, nodes []nodelist.Node, n *nodelist.Node) (waiter *Seen) {
	for i := range seen {
		s := &seen[i]
		switch other := Find(nodes, s.Want); {
		case !s.answered() || s.Status.Wait == "":
		case s.Status.WaitsFor == n.ID:
			return s
		case other != nil && cmp.Or(other.Primary, other.ID) == cmp.Or(n.Primary, n.ID):
			waiter = s
		}
	}
	return waiter
}

// quorumLost reports whether all reachable nodes agree that they have no quorum.
func quorumLost(seen []Seen) (lost bool) {
	for i := range seen {
		if s := &seen[i]; s.answered() {
			if !s.Status.QuorumLost {
				return false
			}
			lost = true
		}
	}
	return lost
}

// missingVoters names the voters that the caller or some member cannot reach.
func missingVoters(seen []Seen, nodes []nodelist.Node) (names []string) {
	for i := range seen {
		s := &seen[i]
		for _, id := range s.Status.Voters {
			if !s.answered() || Reachable(seen, id) && !slices.Contains(s.Status.MissingVoters, id) {
				continue
			}
			if n := Find(nodes, id); n != nil {
				names = append(names, n.Addr()+" ("+id+")")
			} else {
				names = append(names, id+" (no longer a member)")
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Recovery is the plan for a cluster that has lost its quorum for good.
type Recovery struct {
	MissingVoters []string         // for display
	Gone          []*nodelist.Node // the members to remove
	Failovers     []*nodelist.Node // the primaries among them that have a surviving replica
	LostSlots     slot.Set         // the slots without a surviving copy
}

// Recover plans to continue with the survivors only. It returns nil unless the quorum is lost and
// every member is either connected to the other survivors or gone: a node that only some can reach
// indicates a network fault, and recovery would split the cluster.
func Recover(seen []Seen, nodes []nodelist.Node) *Recovery {
	partitioned := func(s Seen) bool {
		return s.answered() && slices.ContainsFunc(s.Status.MissingVoters, func(id string) bool { return Reachable(seen, id) })
	}
	if !quorumLost(seen) || slices.ContainsFunc(seen, partitioned) {
		return nil
	}
	r := &Recovery{MissingVoters: missingVoters(seen, nodes)}
	for i := range nodes {
		n := &nodes[i]
		switch {
		case n.Has("handshake") || Reachable(seen, n.ID):
			continue
		case !Gone(seen, n.ID):
			return nil
		case !n.Slots.Empty() && len(SurvivingReplicas(seen, nodes, n.ID)) > 0:
			r.Failovers = append(r.Failovers, n)
		default:
			r.LostSlots.Union(&n.Slots)
		}
		r.Gone = append(r.Gone, n)
	}
	return r
}
