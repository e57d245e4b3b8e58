package manage

import (
	"fmt"
	"slices"
	"strings"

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
		r.advise("%s has not joined a cluster. Use sextant cluster create or add-node.", view.Addr)
		return r
	case quorumLost(seen):
		r.Problems = slices.Insert(r.Problems, 0, "the cluster has lost its quorum; missing voters: "+missing)
		if view.Status.Protocol >= 2 {
			r.advise("Start the missing voters or restore the network. If they are gone for good, run: sextant cluster fix %s", view.Addr)
			return r
		}
	case missing != "":
		r.Warnings = append(r.Warnings, "missing voters: "+missing)
	}
	r.adviseOnMembers(seen, view)
	if doubtful := Doubtful(seen); !doubtful.Empty() {
		r.advise("sextant cluster fix closes open slots and assigns uncovered ones.")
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
	primary := ownsSlots(s.Nodes)
	switch {
	case s.Status.Down != "":
		r.Problems = append(r.Problems, s.Addr+" reports the cluster as down: "+s.Status.Down)
	case s.Status.NotServing != "" && primary:
		r.Problems = append(r.Problems, s.Addr+" is not serving its slots: "+s.Status.NotServing)
	}
	switch {
	case s.Status.PersistError == "":
	case primary:
		r.Problems = append(r.Problems, s.Addr+" refuses writes: "+s.Status.PersistError)
		r.advise("Free or repair the disk of %s, or send CLUSTER FAILOVER to one of its replicas.", s.Addr)
	default:
		r.Warnings = append(r.Warnings, s.Addr+" cannot persist its data: "+s.Status.PersistError)
	}
}

// adviseOnMembers gives the next step for each unreachable node.
func (r *Report) adviseOnMembers(seen []Seen, view *Seen) {
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if n.Has("handshake") || Reachable(seen, n.ID) {
			continue
		}
		remedy := fmt.Sprintf("run: sextant cluster del-node %s %s", view.Addr, n.ID)
		switch replicas := SurvivingReplicas(seen, view.Nodes, n.ID); {
		case n.Slots.Empty():
		case len(replicas) > 0:
			remedy = "and no replica is elected, send CLUSTER FAILOVER TAKEOVER to " + replicas[0].Addr()
		case view.Status.Protocol == 1:
			remedy = "restore its data directory from a backup."
		default:
			remedy = "its keys are lost; " + remedy + " --drop-slots"
		}
		r.advise("Start %s. If it is gone for good, %s", n.Addr(), remedy)
	}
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
func missingVoters(seen []Seen, nodes []Node) (names []string) {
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
	MissingVoters []string // for display
	Gone          []*Node  // the members to remove
	Failovers     []*Node  // the primaries among them that have a surviving replica
	LostSlots     slot.Set // the slots without a surviving copy
}

// Recover plans to continue with the survivors only. It returns nil unless the quorum is lost and
// every member is either connected to the other survivors or gone: a node that only some can reach
// indicates a network fault, and recovery would split the cluster.
func Recover(seen []Seen, nodes []Node) *Recovery {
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
