package manage

import (
	"slices"
	"sort"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

// Seen is one node's picture of the cluster.
type Seen struct {
	Addr   string // whom we asked
	Want   string // the id by which others know who should be there; "" when nobody does
	Err    string // why it could not be asked
	Nodes  []nodelist.Node
	Status Status
	// Release is the version of a Sextant node. It is empty for Redis and Valkey, and if the node does not answer INFO.
	Release string
}

// Report is the outcome of a check.
type Report struct {
	Agree    bool     `json:"agree"`
	Covered  int      `json:"slots_covered"`           // by primaries that have not failed
	Missing  string   `json:"slots_missing,omitempty"` // the other slots, as ranges
	Problems []string `json:"problems"`
	Warnings []string `json:"warnings"`
	Advice   []string `json:"next_steps,omitempty"` // set by Diagnose

	// Findings are the problems and warnings with their codes.
	Findings []health.Finding `json:"-"`
}

// Add records findings, and their advice unless it is listed already.
func (r *Report) Add(findings ...health.Finding) {
	for _, f := range findings {
		r.Findings = append(r.Findings, f)
		if f.IsProblem() {
			r.Problems = append(r.Problems, f.Summary)
		} else {
			r.Warnings = append(r.Warnings, f.Summary)
		}
		if f.Advice != "" && !slices.Contains(r.Advice, f.Advice) {
			r.Advice = append(r.Advice, f.Advice)
		}
	}
}

// OK reports whether nothing is wrong. Warnings do not count.
func (r *Report) OK() bool { return len(r.Problems) == 0 }

// openRange are a node's open slots with one peer: a move of many slots that was interrupted is one problem.
type openRange struct{ what, peer string }

func openRanges(open []nodelist.OpenSlot) (out []openRange) {
	at := map[string]*slot.Set{}
	var peers []string
	for _, o := range open {
		if at[o.Peer] == nil {
			at[o.Peer] = new(slot.Set)
			peers = append(peers, o.Peer)
		}
		at[o.Peer].Add(o.Slot)
	}
	sort.Strings(peers)
	for _, p := range peers {
		out = append(out, openRange{slotsAre(at[p]), p})
	}
	return out
}

// slotsAre begins a sentence about one or more slots.
func slotsAre(s *slot.Set) string {
	if s.Len() > 1 {
		return "slots " + s.Brief() + " are"
	}
	return "slot " + s.String() + " is"
}

// self is the id of the node whose picture nodes are.
func self(nodes []nodelist.Node) string {
	for i := range nodes {
		if nodes[i].Has("myself") {
			return nodes[i].ID
		}
	}
	return ""
}

// Check judges agreement, coverage, open slots and the health of nodes.
func Check(seen []Seen) *Report {
	r := &Report{Agree: true, Problems: []string{}, Warnings: []string{}}
	var first *Seen
	var covered slot.Set
	var owners []*nodelist.Node // each by its own view
	for i := range seen {
		s := &seen[i]
		if s.Err != "" {
			r.Add((&health.Member{ID: s.Want, Addr: s.Addr, Unreachable: s.Err}).UnreachableFinding())
			continue
		}
		if me := self(s.Nodes); s.Want != "" && me != "" && me != s.Want {
			r.Agree = false
			remedy := "Restore that node's nodes.conf, or send CLUSTER FORGET " + s.Want + " to all nodes, then CLUSTER MEET and CLUSTER REPLICATE for the new one"
			if s.Status.Seeded {
				remedy = "It has cluster-seeds and joins by itself; if it waits, its CLUSTER INFO gives the reason"
			}
			r.Add(health.ViewsDiffer.Findingf(s.Want, "%s answers as another node, %s: expected %s. %s", s.Addr, me, s.Want, remedy))
			continue
		}
		if first == nil {
			first = s
		} else if Signature(first.Nodes) != Signature(s.Nodes) {
			r.Agree = false
			r.Add(health.ViewsDiffer.Findingf("", "%s and %s do not agree about the slots: %s", first.Addr, s.Addr, difference(first.Nodes, s.Nodes)))
		}
		for j := range s.Nodes {
			n := &s.Nodes[j]
			if !n.Has("myself") {
				continue
			}
			for _, o := range openRanges(n.Migrating) {
				r.Add(health.MigrationOpen.Findingf(n.ID, "%s: %s open, migrating to %s", s.Addr, o.what, o.peer))
			}
			for _, o := range openRanges(n.Importing) {
				r.Add(health.MigrationOpen.Findingf(n.ID, "%s: %s open, importing from %s", s.Addr, o.what, o.peer))
			}
			for _, other := range owners {
				both, only := n.Slots, n.Slots
				only.Subtract(&other.Slots)
				if both.Subtract(&only); !both.Empty() && other.ID != n.ID {
					r.Add(health.ViewsDiffer.Findingf("", "%s served by %s and by %s", slotsAre(&both), other.ID, n.ID))
				}
			}
			owners = append(owners, n)
		}
	}
	if first == nil {
		r.Add(health.SlotsUncovered.Findingf("", "no node is reachable"))
		return r
	}
	var members []health.Member
	for i := range first.Nodes {
		n := &first.Nodes[i]
		if !n.Has("fail") {
			covered.Union(&n.Slots)
		}
		if n.Has("handshake") {
			r.Add(health.NodeInHandshake.Findingf("", "%s is still in handshake", n.Addr()))
		} else {
			members = append(members, n.Member())
		}
	}
	r.Add(health.Membership(members)...)
	if r.Covered = covered.Len(); r.Covered < slot.Count {
		all := slot.SetOf(slot.Range{First: 0, Last: slot.Count - 1})
		all.Subtract(&covered)
		r.Missing = all.String()
		r.Add(health.SlotsUncovered.Findingf("", "not all %d slots are covered by nodes: %s missing", slot.Count, r.Missing))
	}
	return r
}

// difference names the first line in which two signatures differ.
func difference(a, b []nodelist.Node) string {
	x, y := strings.Split(Signature(a), "|"), strings.Split(Signature(b), "|")
	in := map[string]bool{}
	for _, l := range y {
		in[l] = true
	}
	for _, l := range x {
		if !in[l] {
			return "only the first has " + l
		}
	}
	for i := range x {
		in[x[i]] = false
	}
	for _, l := range y {
		if in[l] {
			return "only the second has " + l
		}
	}
	return "one of them lists a node twice"
}
