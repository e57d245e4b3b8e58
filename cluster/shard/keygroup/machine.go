package keygroup

import (
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// VoteTimeout is how long a change waits for the shards. It allows for a failover and a scan of a large shard.
	VoteTimeout = 2 * time.Minute
	// publishDelay is how long a node leaves it to the author of a step to publish it.
	publishDelay = 2 * time.Second
	// maxMovedKeys bounds the pause in which a node moves keys between its slots.
	maxMovedKeys = 250_000
)

// Machine is one node's knowledge of the groups.
type Machine struct {
	known     State // the newest chosen state of the node's cluster
	inherited State // from the data files of another cluster
	register  Register
	authored  uint64 // the newest step that this node has learned from its own proposal
	move      Move   // from the shard's metadata

	// The steps at the last call of Next, and since when they have not changed. The end of a provisional state counts as a change, so
	// that the shards can restore their steps before a timeout.
	steps       [2]uint64
	provisional bool
	since       time.Duration
}

// SetCluster names the node's cluster. It precedes every other input.
func (m *Machine) SetCluster(id bus.ClusterID) {
	if cluster := id.String(); cluster != m.known.Cluster {
		old := m.Stored()
		*m = Machine{known: State{Cluster: cluster}, move: m.move}
		m.Learn(old)
	}
}

// Learn takes a chosen state, from the primary or a data file. A node never returns to an earlier state.
func (m *Machine) Learn(s State) {
	switch {
	case s.Cluster == m.known.Cluster:
		if s.Seq > m.known.Seq {
			m.known = s
		}
	case s.Seq > 0 && (s.Cluster != m.inherited.Cluster || s.Seq > m.inherited.Seq):
		m.inherited = s
	}
	if m.known.Committed {
		m.inherited = State{}
	}
}

// Accepted takes the node's copy of the register.
func (m *Machine) Accepted(r Register) {
	m.register = r
	m.Learn(r.Chosen)
}

// Completed takes the result of the node's own proposal.
func (m *Machine) Completed(r Result) {
	m.Learn(r.Head)
	m.authored = r.Head.Seq
}

// Emptied says that the node has no keys, so that the groups of another cluster no longer matter.
func (m *Machine) Emptied() { m.inherited = State{} }

// Recorded takes the shard's record of a move.
func (m *Machine) Recorded(move Move) { m.move = move }

// Move returns the shard's record of a move. One from the files of another cluster says nothing about this cluster's slots.
func (m *Machine) Move() (Move, bool) {
	return m.move, m.move.Seq > 0 && m.move.Cluster == m.known.Cluster
}

// Known returns the newest chosen state.
func (m *Machine) Known() State { return m.known }

// Inherited returns the groups of another cluster's data files, which the node uses and proposes until its cluster has its own.
func (m *Machine) Inherited() *slot.Groups { return m.inherited.Groups }

// Stored returns the state whose groups the node's store and data files must have.
func (m *Machine) Stored() State {
	if m.inherited.Groups != nil {
		return m.inherited
	}
	return m.known
}

// Others returns the groups other than installed that some node may be using. With several shards, the node must not serve a key
// whose slot differs under one of them.
func (m *Machine) Others(installed *slot.Groups) []*slot.Groups {
	others := []*slot.Groups{m.known.Groups, m.Stored().Groups}
	if c := m.known.Change; c != nil {
		others = append(others, c.Groups)
	}
	return slices.DeleteFunc(others, installed.Equal)
}

// Changing reports whether keys may still change their slots, or a move may have left copies. The node must not move slots or
// delete their keys meanwhile.
func (m *Machine) Changing(installed *slot.Groups) bool {
	_, moving := m.Move()
	return moving || m.known.Change != nil || !installed.Equal(m.Stored().Groups)
}

// Awaited returns the nodes whose answer keeps a pending change from ending.
func (m *Machine) Awaited(v *topology.View) (ids []string) {
	for i := range v.Nodes {
		r, n := &m.register, &v.Nodes[i]
		if m.known.Change != nil && (r.unconfirmed() && r.awaits(v, n) || r.awaitsEarlierState(m.known) && n.Health != topology.Online) {
			ids = append(ids, n.ID.String())
		}
	}
	return ids
}

// Unconfirmed reports whether the node's copy of the register refuses each Op with ErrUnconfirmed.
func (m *Machine) Unconfirmed() bool { return m.register.unconfirmed() }

// Action is what a node does next.
type Action uint8

// The actions.
const (
	Idle    Action = iota // nothing until the next input
	Wait                  // call Next again soon
	Install               // rehash the store by the groups of Stored
	Publish               // propose Edit without an Op
	Inspect               // commit Known to the shard's journal, count the keys that would move, and Vote with the result of Judge
	Abort                 // Vote with TimedOut
	Copy                  // propose BeginCopy; if that succeeds, copy the offered keys and propose Copied
	Sweep                 // delete the keys of Move that are in the slots of other shards, and then clear the record
)

// TimedOut ends a change after VoteTimeout.
func TimedOut() *Refusal { return &Refusal{Reason: "a shard did not answer in time", Temporary: true} }

// Next returns the most urgent action. installed are the groups of the store.
func (m *Machine) Next(now time.Duration, v *topology.View, installed *slot.Groups) Action {
	r, change, shard := &m.register, m.known.Change, v.Shard.String()
	if steps := [2]uint64{m.known.Seq, r.Head.Seq}; steps != m.steps || r.provisional != m.provisional {
		m.steps, m.provisional, m.since = steps, r.provisional, now
	}
	unpublished := max(m.known.Seq, r.Head.Seq) > r.Chosen.Seq
	move, moving := m.Move()
	ended := moving && move.Seq < m.known.Seq // no later change can commit before this shard has swept
	switch {
	case !installed.Equal(m.Stored().Groups):
		return Install
	case r.awaitsEarlierState(m.known): // each proposal would raise the round towards that of the earlier state
		return Wait
	case r.mayConfirm(v), unpublished && (m.authored > r.Chosen.Seq || now-m.since >= publishDelay):
		return Publish
	case unpublished:
		return Wait
	case ended && v.Serving:
		return Sweep
	case change == nil && !ended:
		return Idle
	case change == nil, r.unconfirmed():
		return Wait
	case now-m.since >= change.Timeout() && r.mayAbort(v):
		return Abort
	case !v.Serving || v.SlotVer < change.MapVersion || !slices.Contains(change.Shards, shard):
		return Wait
	case !slices.Contains(r.Ready, shard) && !r.hasOffer(shard):
		return Inspect
	case r.mayCopy(m.known.Seq) && v.MyShardOwns(slot.OfString(change.MoveTo)):
		return Copy
	}
	return Wait
}

// Inspection is what a primary has found after it learned of a change.
type Inspection struct {
	Migrating bool  // an atomic migration is running, or has left keys to delete
	Keys      int64 // whose slot would change
	Example   string

	// These prevent only a move.
	Misplaced bool // such a key is in the slot of another shard
	Inherited bool // the store has the groups of another cluster, so keys would also move to other slots
	Archived  bool // the archive would not order a source's last writes to a key before the target's first ones
	Standby   bool // the keys would leave the position of their slot behind
}

// Judge returns why a shard refuses c, or nil.
func (c *Change) Judge(v *topology.View, found Inspection) *Refusal {
	switch {
	case found.Migrating || v.SlotVer != c.MapVersion || len(v.OpenSlots) > 0 || v.Giving != nil:
		return &Refusal{Reason: "slots are being moved", Temporary: true}
	case c.MoveTo == "" && len(c.Shards) > 1 && found.Keys > 0:
		return &Refusal{HasKeys: true, Reason: fmt.Sprintf("existing keys such as %.100q would change their slot. "+
			"With several shards, only KEYGROUP ADD moves keys", found.Example)}
	case found.Keys > maxMovedKeys:
		return tooManyKeys()
	case c.MoveTo == "":
	case found.Inherited:
		return &Refusal{Reason: "the cluster lacks the key groups of a node's data files. See sextant cluster status"}
	case found.Misplaced:
		return &Refusal{Reason: "a shard has keys of the group in the slots of another shard. Run sextant cluster fix first"}
	case found.Standby:
		return &Refusal{Reason: "existing keys cannot move between the shards of a standby. Add the group after its promotion"}
	case found.Archived:
		return &Refusal{Reason: "existing keys cannot move between shards during a continuous backup. " +
			"End it with sextant cluster stop-archive, and start it again after the group is added"}
	}
	return nil
}
