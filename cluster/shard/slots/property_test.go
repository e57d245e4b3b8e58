package slots

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

const modelSlots = 3

// modelSlot is the truth about one slot, which the Table cannot see.
type modelSlot struct {
	keys bool
	// superseded is true if the node has served the keys in this term, so another owner makes them stale. Otherwise they may be
	// the only copies.
	superseded bool
	job        bool
	jobTerm    int
	undecided  bool // a handoff may still be chosen
}

// model runs a cleaner against random changes of the cluster. The cleaner's steps interleave with the changes.
type model struct {
	*node
	t        *testing.T
	rand     *rand.Rand
	slots    [modelSlots]modelSlot
	term     int
	reported *slot.Set // of the survey that awaits its answer
	deleted  map[State]int
}

func one(s slot.Slot) *slot.Set {
	set := slot.SetOf(slot.Range{First: s, Last: s})
	return &set
}

func (m *model) change(change func(*topology.View)) {
	m.publish()
	m.announce(change)
	m.observe()
}

// observe updates the truth after a change of the view or the role.
func (m *model) observe() {
	v := m.Newest()
	for s := range slot.Slot(modelSlots) {
		switch x := &m.slots[s]; {
		case v.MyShardOwns(s):
			x.keys, x.superseded = true, m.in.Primary
		case v.Opened.Has(s) && v.Owner[s] == other:
			x.keys, x.superseded = true, false
		}
	}
}

func (m *model) disturb() {
	s := slot.Slot(m.rand.IntN(modelSlots))
	x, v, transit := &m.slots[s], m.Newest(), m.in.Transit
	switch op := m.rand.IntN(40); {
	case op < 8 && !transit.Has(s):
		m.change(setOwner(s, []uint16{self, other, other, none}[m.rand.IntN(4)]))
	case op < 8 && x.undecided: // the handoff is chosen
		x.undecided = false
		m.change(setOwner(s, map[bool]uint16{true: self, false: other}[transit.Incoming.Has(s)]))
	case op < 11 && !transit.Has(s):
		m.change(func(v *topology.View) { v.Opened.Add(s) })
	case op < 19:
		m.change(func(v *topology.View) { v.Opened.Remove(s) })
	case op < 24 && m.in.Primary && !transit.Has(s) && !x.job && !v.Opened.Has(s):
		if v.MyShardOwns(s) {
			transit.Outgoing.Add(s)
		} else if v.Owner[s] == other && !x.keys {
			transit.Incoming.Add(s)
		} else {
			return
		}
		x.keys, x.job, x.jobTerm, x.undecided = true, true, m.term, true
		m.Claim(one(s))
	case op < 29 && x.job:
		x.job = false
		m.Unclaim(one(s))
		if x.jobTerm == m.term {
			m.publish()
			x.undecided = false
			m.Settle(one(s))
		}
	case op == 29 || op < 34 && !m.in.Primary:
		m.setRole(!m.in.Primary)
	default:
		m.publish()
	}
}

func (m *model) setRole(primary bool) {
	m.term++
	role(primary)(m.node)
	for s := range slot.Slot(modelSlots) {
		x := &m.slots[s]
		x.superseded = false
		x.undecided = m.in.Transit.Has(s) // another primary may have proposed a handoff
	}
	m.observe()
}

func (m *model) survey() {
	if m.reported != nil {
		m.Confirm(m.reported)
		m.reported = nil
	} else if survey, due := m.Survey(m.in); due {
		m.reported = new(slot.Set)
		for s := range survey.Lost.All {
			if m.slots[s].keys {
				m.reported.Add(s)
			}
		}
	}
}

func (m *model) clean() {
	p := m.Plan(m.in)
	for s := range p.Fence.All {
		m.publish()
		m.slots[s].undecided = false
		m.Settle(one(s))
	}
	for s := range p.Release.All {
		require.False(m.t, m.slots[s].undecided || m.slots[s].job, "slot %d is released before its outcome is known", s)
	}
	m.in.Transit.Release(&p.Release)
	p.Trim.Union(&p.Sweep)
	for s := range p.Trim.All {
		m.deleted[m.State(m.in, s)]++
		m.slots[s].keys = false
	}
	m.in.Transit.Release(&p.Trim)
	m.Swept(&p.Sweep)
}

func (m *model) checkDeletions() {
	v := m.Newest()
	for s := range slot.Slot(modelSlots) {
		if !m.MayDelete(m.in, s) {
			continue
		}
		x := m.slots[s]
		require.True(m.t, m.in.Primary && !v.MyShardOwns(s) && !v.Opened.Has(s), "slot %d is in use", s)
		if m.in.Transit.Has(s) {
			require.False(m.t, x.undecided || x.job, "slot %d may still be handed off", s)
		} else {
			require.True(m.t, x.superseded && v.Owner[s] == other, "slot %d may have the only copies", s)
		}
	}
}

// checkIdle verifies that the cleaner misses nothing if it sleeps while the table is idle.
func (m *model) checkIdle() {
	if !m.Idle(m.in) {
		return
	}
	probe := m.Table
	_, due := probe.Survey(m.in)
	_, changed := probe.Freeze(m.in)
	require.True(m.t, !due && !changed && probe.Plan(m.in) == Plan{} && probe == m.Table)
}

func TestRandomHistoriesDeleteOnlyStaleKeys(t *testing.T) {
	deleted := map[State]int{}
	for seed := range uint64(100) {
		t.Run("", func(t *testing.T) { // the subtest's number is the seed
			m := &model{node: newNode(), t: t, rand: rand.New(rand.NewPCG(seed, 0)), deleted: deleted}
			for range 400 {
				[]func(){m.disturb, m.disturb, m.disturb, m.survey, m.survey, m.clean}[m.rand.IntN(6)]()
				m.checkDeletions()
				m.checkIdle()
			}

			m.publish()
			m.setRole(true)
			m.Unclaim(&m.claimed)
			for s := range m.slots {
				m.slots[s].job = false
			}
			m.clean()
			m.clean()
			left := m.InTransit(m.in.Transit)
			require.Empty(t, left.Ranges(), "a new primary resolves every slot with one fence")
		})
	}
	require.Greater(t, deleted[Orphaned], 50)
	require.Greater(t, deleted[Obsolete], 50)
}
