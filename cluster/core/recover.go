package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file lets an operator recover from the permanent loss of a quorum or of whole shards. To replace a quorum, the
// surviving nodes begin a new era (era.go). That bypasses consensus, so it can lose writes if the missing nodes were
// only partitioned. The slots of a lost shard count as unassigned, so that another shard can claim them.

// quorumLost reports whether no quorum has been heard for a node timeout.
func (m *Machine) quorumLost() bool {
	return m.slots.ver > 0 && m.formed() && !m.quorumOf(func(id bus.NodeID) bool {
		p := m.members.find(id)
		return p != nil && (m.live.silent(p) <= m.t() || m.live.responsive(id))
	})
}

const quorumReachable = "ERR a quorum of the voters is reachable"

// recoverQuorum is CLUSTER VOTERS RECOVER.
func (m *Machine) recoverQuorum(tok uint64) {
	switch {
	case !m.formed():
		m.reply(tok, "ERR the cluster has no voters yet")
	case m.live.quorumResponsive():
		m.reply(tok, quorumReachable)
	case !m.quorumLost():
		m.reply(tok, fmt.Sprintf("TRYAGAIN The missing voters have been unreachable for less than %d ms", m.t()/Millisecond))
	default:
		m.recovery.begin("CLUSTER VOTERS RECOVER", tok)
	}
}

// tickForgotten follows the Redis procedure for a lost majority: once an operator has forgotten
// so many primaries that the survivors are a majority of the rest, the survivors continue.
func (m *Machine) tickForgotten() {
	m.forgotten = slices.DeleteFunc(m.forgotten, func(id bus.NodeID) bool { return !slices.Contains(m.voters, id) || m.members.find(id) != nil })
	if len(m.forgotten) == 0 || !m.quorumLost() {
		return
	}
	shards, _ := m.plan.votingShards()
	alive := slices.DeleteFunc(primariesOf(shards), func(id bus.NodeID) bool { return !m.live.mayAnswer(id) })
	if 2*len(alive) > len(shards) && alive[0] == m.self {
		m.recovery.begin("CLUSTER FORGET", 0)
	}
}

// noteForgotten remembers that an operator has removed a voter that owned slots.
func (m *Machine) noteForgotten(p *peer) {
	if slices.Contains(m.voters, p.row.ID) && m.members.primaryOf(p.row.Shard) == p && m.ownsSlots(p.row.Shard) {
		m.forgotten = append(m.forgotten, p.row.ID)
		m.save("self")
	}
}

// quorumRefusal explains a missing quorum and the next step, or returns "".
func (m *Machine) quorumRefusal() string {
	c := m.owners.electorate()
	have, need := c.tally(func(i int) bool { return m.live.available(c.voters[i]) })
	if have >= need {
		return ""
	}
	if !m.formed() {
		return fmt.Sprintf("%d voting nodes reachable, %d needed", have, need)
	}
	var names []string
	for _, id := range m.live.missingVoters() {
		where := "forgotten"
		if p := m.members.find(id); p != nil {
			where = fmt.Sprintf("%s:%d", topology.Word(p.row.IP), p.row.Port)
		}
		names = append(names, fmt.Sprintf("%s (%s)", id.Short(), where))
	}
	next := "run 'sextant cluster fix' if they are lost for good"
	if m.received == [bus.Kinds]uint64{} { // since its start, this node has seen nothing that tells a lost node from a moved one
		next = "send CLUSTER MEET if their addresses have changed"
	}
	return fmt.Sprintf("no quorum: %d votes reachable, %d needed; missing voters: %s. Restart them, or %s", have, need, strings.Join(names, ", "), next)
}

// abandonedShards lists the shards whose primary was forgotten and that have no live node left.
// Their slots count as unassigned. The map changes only when another shard claims them, so a
// primary that was forgotten by mistake keeps its slots if it returns first.
func (m *Machine) abandonedShards() (out []bus.ShardID) {
	if !m.formed() || !m.tableComplete() {
		return nil
	}
	for _, shard := range m.slots.shards {
		live := func(p *peer) bool { return p.row.Shard == shard && !p.marked() }
		if m.members.primaryOf(shard) == nil && !slices.ContainsFunc(m.members.nodes, live) {
			out = append(out, shard)
		}
	}
	return out
}

// tableComplete reports whether a node missing from the table is gone, rather than not heard of yet.
func (m *Machine) tableComplete() bool { return m.sawTable || slices.Contains(m.voters, m.self) }

// sawWholeTable notes that a member of the formed cluster has shown its whole table.
func (m *Machine) sawWholeTable() {
	m.viewDirty = m.viewDirty || !m.sawTable
	m.sawTable = true
}

// knowsTopology reports whether this node has the voters, the slot map and the members of a formed cluster.
func (m *Machine) knowsTopology() bool { return m.formed() && m.slots.ver > 0 && m.tableComplete() }

// assigned reports whether s belongs to a shard other than the abandoned ones.
func (o *slotOwners) assigned(s slot.Slot, abandoned []bus.ShardID) bool {
	if !o.chosen.formed() {
		return o.of(s) != nil
	}
	shard, ok := o.chosen.slots.at(s)
	return ok && !slices.Contains(abandoned, shard)
}

// claimsUnassigned reports whether a joining node claims only slots that no shard serves, as a
// node does that was started from the backup of a lost shard.
func (m *Machine) claimsUnassigned(row *bus.Row) bool {
	claims, ok := bus.SetOf(row.Slots)
	if !ok || !m.formed() || m.slots.ver == 0 || claims.Empty() {
		return false
	}
	abandoned := m.abandonedShards()
	return !slices.ContainsFunc(slotList(&claims), func(s slot.Slot) bool { return m.owners.assigned(s, abandoned) })
}

// tickRejoin asks the voters for the slots with which this node was admitted.
func (m *Machine) tickRejoin() {
	if m.rejoin != nil && m.knowsTopology() {
		slots := m.rejoin
		m.rejoin = nil
		m.loaded(&Admin{Kind: AdminLoaded, Slots: slots})
	}
}

func slotList(set *slot.Set) (out []slot.Slot) {
	for s, ok := set.Next(0); ok; s, ok = set.Next(int(s) + 1) {
		out = append(out, s)
	}
	return out
}
