package health

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/store/slot"
)

// Cluster is the input of Assess.
type Cluster struct {
	Members      []Member // without nodes in handshake
	LostVotes    []int    // the weights of voters that are no longer members
	VoteHandover bool     // see tolerance.Cluster
	// Observed are findings that only the collector can make, such as members whose views disagree.
	Observed []Finding
}

// Member is a node as the cluster and the collector see it.
type Member struct {
	ID, Addr, Host, Zone string
	Replica              bool
	Primary              string // the id of a replica's primary
	Witness              bool
	Slots                slot.Set
	Importing            bool // the target of a key-by-key migration
	Votes                int
	MinCopies            int // see tolerance.Node
	NoFailover           bool
	InSync               bool

	Suspected, Failed bool    // by the cluster
	Unreachable       string  // why the collector could not reach it
	Report            *Report // nil if the collector has none
}

// Verdict is the result of Assess.
type Verdict struct {
	State     State
	Findings  []Finding // the most severe first
	Members   map[string]MemberVerdict
	Tolerance tolerance.Report
	Archive   *Archive // nil if there is none
	Standby   *Standby // nil if the cluster accepts writes

	Guarantees []Guarantee // by shard
}

// MemberVerdict describes one member.
type MemberVerdict struct {
	Shard     int // numbered from 1 by lowest slot; 0 if the shard has no slots
	Condition Condition
}

// Condition is the state of a member in one word.
type Condition string

// The conditions. If several apply, a member has the first.
const (
	Failed      Condition = "failed"
	Unreachable Condition = "unreachable"
	Suspected   Condition = "suspected"
	Stalled     Condition = "disk-stalled"
	LinkDown    Condition = "link-down"
	Syncing     Condition = "syncing"
	NoWrites    Condition = "no-writes"
	OK          Condition = "ok"
)

// Assess judges a cluster.
func Assess(c Cluster) Verdict {
	v := Verdict{Members: map[string]MemberVerdict{}, Tolerance: tolerance.Assess(c.Tolerance()), Archive: archiveOf(c.Members), Standby: standbyOf(c.Members)}
	findings := Membership(c.Members)
	shards := c.shardNumbers()
	v.Guarantees = c.guarantees(shards)
	for i := range c.Members {
		m := &c.Members[i]
		shard := shards[cmp.Or(m.Primary, m.ID)]
		v.Members[m.ID] = MemberVerdict{shard, m.condition(shard > 0)}
		if m.Unreachable != "" {
			findings = append(findings, m.UnreachableFinding())
		}
		findings = slices.Concat(findings, c.relayedDiskStall(m), c.brokenPaths(m))
		for _, f := range m.judge(c.find(m.Primary), shard > 0) {
			if slices.Contains(explainedByWait, f.Kind()) && c.waits(m) {
				f.Advice = ""
			}
			findings = append(findings, f)
		}
	}
	findings = slices.Concat(c.Observed, findings, drift(c.Members), partialAudit(c.Members),
		v.Archive.findings(), archiverFailure(c.Members), v.Standby.findings(), standbySettings(c.Members))
	if outage := v.Tolerance.Outage; outage != "" {
		findings = append(findings, SlotsUnavailable.Findingf("", "slots are unavailable: %s", outage))
	}
	v.State, v.Findings = conclude(findings)
	return v
}

// AssessStandalone judges a node that is not in a cluster.
func AssessStandalone(id, addr string, r *Report) Verdict {
	m := &Member{ID: id, Addr: addr, Replica: r.Replica, InSync: true, Report: r}
	if !r.Replica {
		m.Slots.AddRange(slot.Range{First: 0, Last: slot.Count - 1})
	}
	v := Verdict{Members: map[string]MemberVerdict{id: {Condition: m.condition(true)}}}
	v.State, v.Findings = conclude(m.judge(nil, true))
	return v
}

// judge applies the rules for one member. primary is nil unless m is a replica whose primary is known.
func (m *Member) judge(primary *Member, shardHasSlots bool) []Finding {
	return slices.Concat(m.published(), m.Serving(), m.replication(primary, shardHasSlots), m.lag(), m.capacity(primary), m.certificates())
}

// conclude removes repeated findings, sorts the others and derives the state.
func conclude(all []Finding) (State, []Finding) {
	findings, listed := []Finding{}, map[string]bool{}
	for _, f := range all {
		if !listed[f.Summary] {
			findings, listed[f.Summary] = append(findings, f), true
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return b.Severity.rank() - a.Severity.rank() })
	switch {
	case len(findings) == 0 || !findings[0].IsProblem():
		return StateHealthy, findings
	case findings[0].Severity == Down:
		return StateDown, findings
	}
	return StateDegraded, findings
}

// Tolerance returns the input of package tolerance.
func (c *Cluster) Tolerance() tolerance.Cluster {
	t := tolerance.Cluster{Unassigned: slot.Count, VoteHandover: c.VoteHandover}
	for i := range c.Members {
		m := &c.Members[i]
		t.Unassigned -= m.Slots.Len()
		t.Nodes = append(t.Nodes, tolerance.Node{
			ID: m.ID, Addr: m.Addr, Host: m.Host, Zone: m.Zone, Primary: m.Primary, OwnsSlots: !m.Slots.Empty(), Importing: m.Importing,
			Witness: m.Witness, DiskStalled: c.diskStalled(m),
			Votes: m.Votes, Up: m.up(), InSync: m.current(c.find(m.Primary)),
			NoFailover: m.NoFailover || m.unfitToLead(c.find(m.Primary)), MinCopies: m.MinCopies, ReplicasBehind: m.report().ReplicasBehind,
		})
	}
	for _, weight := range c.LostVotes {
		t.Nodes = append(t.Nodes, tolerance.Node{Votes: weight})
	}
	return t
}

func (c *Cluster) find(id string) *Member {
	for i := range c.Members {
		if c.Members[i].ID == id {
			return &c.Members[i]
		}
	}
	return nil
}

// shardNumbers numbers the primaries that have slots.
func (c *Cluster) shardNumbers() map[string]int {
	first, numbers := map[string]slot.Slot{}, map[string]int{}
	var ids []string
	for i := range c.Members {
		if s, ok := c.Members[i].Slots.Next(0); ok {
			ids, first[c.Members[i].ID] = append(ids, c.Members[i].ID), s
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(first[a], first[b]) })
	for i, id := range ids {
		numbers[id] = i + 1
	}
	return numbers
}

func (m *Member) up() bool { return !m.Failed && !m.Suspected && m.Unreachable == "" }

// current reports whether m is in sync and, if it is the replica of a working primary, connected to it. primary may be nil.
func (m *Member) current(primary *Member) bool {
	return m.InSync && (!m.Replica || !m.report().LinkDown || primary == nil || !primary.works())
}

// works reports whether a primary can have replicas at present.
func (m *Member) works() bool { return m.up() && m.InSync && !m.report().Loading }

// waits reports whether a node of m's shard has published why the shard elects no primary.
func (c *Cluster) waits(m *Member) bool {
	for i := range c.Members {
		if o := &c.Members[i]; o.Report != nil && o.Report.Wait != "" && cmp.Or(o.Primary, o.ID) == cmp.Or(m.Primary, m.ID) {
			return true
		}
	}
	return false
}

// report returns an empty Report if there is none.
func (m *Member) report() *Report {
	if m.Report == nil {
		return &Report{}
	}
	return m.Report
}

func (m *Member) condition(shardHasSlots bool) Condition {
	switch r := m.report(); {
	case m.Failed:
		return Failed
	case m.Unreachable != "":
		return Unreachable
	case m.Suspected:
		return Suspected
	case r.diskStalled():
		return Stalled
	case m.Replica && r.LinkDown && !r.Syncing:
		return LinkDown
	case m.Replica && (r.LinkDown || shardHasSlots && !m.InSync):
		return Syncing
	case !m.Slots.Empty() && r.WriteError != "":
		return NoWrites
	}
	return OK
}
