// Package formation decides what a node with cluster-seeds does by itself: found a cluster, join one, replace a dead member, or
// find the members again after their addresses have changed. It is a pure state machine. cluster/node and cluster/sim drive it
// with the node's view and a survey of the seeds, and pass its commands to the cluster machine.
//
// The machine keeps no durable state, and derives each step from the view, so it continues after a crash. Its input may be out of
// date. Safety therefore rests on cluster/core, which installs the first voter set only if every seed accepts it.
package formation

import (
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// State is how far a node is from being a working member. The values are those of cluster_formation_state.
type State string

// The states of a node.
const (
	Forming State = "forming" // no cluster is known to exist
	Joining State = "joining" // a cluster exists, and the node has no role in it yet
	Waiting State = "waiting" // the node cannot proceed until another node returns or an operator decides
	Syncing State = "syncing" // the node has a role, but the cluster cannot rely on it yet
	Member  State = "member"
	Removed State = "removed" // an operator has taken the node out of the cluster
)

// Status is a state and its explanation.
type Status struct {
	State    State
	Reason   string     // "" for a Member
	Advice   string     // the operator's choices, if the node depends on one
	Replaces bus.NodeID // the dead member whose place the node takes; zero if none
	// UnclaimedKeys means that the node has keys, but knows of no voters. Other nodes must not meet it: its claims may conflict with those of
	// another such node, and the loser would drop its keys.
	UnclaimedKeys bool
}

// Shape is cluster-shards and cluster-replicas.
type Shape struct{ Shards, Replicas int }

// Report is a seed's answer.
type Report struct {
	ID            bus.NodeID
	Cluster       string
	Port, BusPort uint16       // as the seed announces them
	Formed        bool         // its cluster has voters
	Serving       bool         // its cluster state is ok
	KnowsCaller   bool         // it lists the node that asked
	Owners        []bus.NodeID // the primaries that it lists with slots
	State         State        // "" if it has no cluster-seeds
	UnclaimedKeys bool         // see Status
	Shape         Shape
}

// Seed is one address of cluster-seeds, or a name that did not resolve.
type Seed struct {
	Host       string // an IP address, unless Unresolved
	Unresolved bool
	Port       uint16
	Err        string // why there is no report
	Report     Report
}

func (s *Seed) addr() string { return hostPort(s.Host, s.Port) }

func (s *Seed) meet() core.Admin {
	return core.Admin{Kind: core.AdminMeet, IP: s.Host, Port: s.Report.Port, CPort: s.Report.BusPort}
}

// Survey is the result of asking the seeds once. It omits the addresses that Skips names.
type Survey struct{ Seeds []Seed }

// Input is what a step decides by.
type Input struct {
	Now         core.Mono
	NodeTimeout core.Mono
	Shape       Shape
	Disposable  bool // cluster-disposable-data
	View        *topology.View
	Keys        int64
	Survey      *Survey // nil unless one has ended since the last step
	// Admit fails with shape.ErrNoRoom if the node would evict keys as the successor of a primary. Any other error is temporary.
	Admit func(primary *topology.Node) error
}

// Output is the result of a step.
type Output struct {
	Status Status
	// Commands go to the cluster machine. A later step repeats any that is lost or refused.
	Commands []core.Admin
	// StepIn is the delay until the next step, unless a survey ends sooner. SurveyEvery is the pause between two surveys.
	StepIn, SurveyEvery core.Mono
}

const (
	stepEvery = 100 * core.Millisecond
	// The pauses between surveys: before the node has joined, while a member is unreachable, and otherwise.
	surveyToJoin  = 200 * core.Millisecond
	surveyTrouble = core.Second
	surveyIdle    = 5 * core.Second
	// surveyPerSeed lengthens surveyToJoin, because every node asks every seed.
	surveyPerSeed = 20 * core.Millisecond
)

// Machine is the formation state of one process. The zero value is ready to use. One goroutine owns it.
type Machine struct {
	// What has happened in this process. None of these is ever cleared.
	joined   bool // the node has known of voters
	placed   bool // it has been a replica or has led a shard; later changes of role are the operator's
	returned bool // it has started as a member that the cluster had forgotten
	ready    bool // it has been a Member

	surveyed Status // the conclusion from the last survey; zero if it left the status to the view
	seeds    int    // the size of that survey

	present  stopwatch // since the unformed nodes last changed
	refused  stopwatch // since this node, holding claims, first tried to join
	unknown  stopwatch // since this member found that no seed knows it
	queue    stopwatch // since the nodes that are placed before this one last changed
	meetings int       // rotates over the seeds
}

// stopwatch measures for how long a value has been unchanged.
type stopwatch struct {
	running bool
	value   int
	since   core.Mono
}

func (w *stopwatch) elapsed(now core.Mono, value int) core.Mono {
	if !w.running || w.value != value {
		*w = stopwatch{true, value, now}
	}
	return now - w.since
}

// step is the input of one step and its commands so far.
type step struct {
	Input
	me       *topology.Node
	commands []core.Admin
	declined bool // Admit has failed, and is repeated less often
}

func (s *step) do(a core.Admin) { s.commands = append(s.commands, a) }

// node returns nil for an unknown ID.
func (s *step) node(id bus.NodeID) *topology.Node {
	if i, known := s.View.Find(id); known {
		return &s.View.Nodes[i]
	}
	return nil
}

// Step decides what the node does next.
func (m *Machine) Step(in Input) Output {
	v := in.View
	s := &step{Input: in, me: &v.Nodes[v.Me]}
	formed := v.VoterVer > 0
	m.note(s)
	if in.Survey != nil {
		m.seeds = len(in.Survey.Seeds)
	}
	out := Output{StepIn: stepEvery, SurveyEvery: surveyTrouble}
	switch {
	case formed:
		if in.Survey != nil {
			m.surveyed = m.reconnect(s)
		}
		out.Status = m.surveyed
		if out.Status.State != Removed {
			out.Status = m.takeRole(s)
		}
	case m.joined:
		out.Status = Status{State: Removed, Reason: "this node was reset, and joins again only after a restart"}
	case in.Keys > 0:
		out.Status = holdKeys(s)
	default:
		if in.Survey != nil {
			m.surveyed = m.foundOrJoin(s)
		}
		out.Status = m.surveyed
		if out.Status.State == "" {
			out.Status = status(Forming, "the seeds have not answered yet")
		}
		out.SurveyEvery = surveyToJoin + core.Mono(m.seeds)*surveyPerSeed
	}
	if state := out.Status.State; state == Member || state == Removed {
		out.StepIn = surveyTrouble
		if everyNode(v, alive) {
			out.SurveyEvery = surveyIdle
		}
	}
	if s.declined {
		out.StepIn = surveyTrouble
	}
	out.Commands = s.commands
	return out
}

// note records what the view shows of this process's history.
func (m *Machine) note(s *step) {
	v := s.View
	if v.VoterVer == 0 {
		return
	}
	m.joined = true
	// A shard gets its record before its first slots, and a restarted node's map may not show those yet.
	hasRole := v.Role == topology.RoleReplica || s.me.SlotCount > 0 || v.Rec.Primary.ID == s.me.ID
	m.placed = m.placed || v.Complete && (hasRole || s.me.Witness || s.Keys > 0)
}

// Skips returns a test for the seed addresses that the next survey need not ask, because the bus connects this member with them.
// Any goroutine may call the test.
func (m *Machine) Skips(v *topology.View) func(ip string, port uint16) bool {
	connected := heard
	if m.ready { // in a partial mesh, a member does not hear all the others
		connected = alive
	}
	return func(ip string, port uint16) bool {
		return v.VoterVer > 0 && anyNode(v, func(n *topology.Node) bool {
			return connected(n) && n.IP == ip && (n.Port == port || n.TLSPort == port)
		})
	}
}

func alive(n *topology.Node) bool {
	return n.Health == topology.Online && n.Linked && !n.Handshake && !n.NoAddr
}

// heard is alive without the benefit of the doubt that a node gets after a start.
func heard(n *topology.Node) bool { return alive(n) && (n.Myself || n.PongMs != 0) }

func anyNode(v *topology.View, holds func(*topology.Node) bool) bool {
	for i := range v.Nodes {
		if holds(&v.Nodes[i]) {
			return true
		}
	}
	return false
}

func everyNode(v *topology.View, holds func(*topology.Node) bool) bool {
	return !anyNode(v, func(n *topology.Node) bool { return !holds(n) })
}

func status(state State, format string, args ...any) Status {
	return Status{State: state, Reason: fmt.Sprintf(format, args...)}
}

// address is where tools reach n.
func address(n *topology.Node) string { return hostPort(n.IP, n.ClientPort(false)) }

func hostPort(host string, port uint16) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("%s:%d", host, port)
}

func describe(n *topology.Node) string { return fmt.Sprintf("%s (%s)", address(n), n.ID.Short()) }
