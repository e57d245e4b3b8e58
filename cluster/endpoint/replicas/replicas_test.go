package replicas

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

func TestChooseFollowsTheOrderOfPreference(t *testing.T) {
	all := []Copy{{Own: true, Primary: true}, {SameZone: true}, {SameZone: true, Primary: true}, {}, {Primary: true}}
	require.Equal(t, None, Choose(all, None, 0))
	for i := len(all) - 1; i >= 0; i-- {
		all[i].Fit = true
		assert.Equal(t, i, Choose(all, None, 7))
	}
}

func TestConnectionsSpreadOverEqualCopies(t *testing.T) {
	all := []Copy{{Primary: true, Fit: true}, {Fit: true}, {Fit: true}, {Fit: true}}
	spread := func() (counts [4]int) {
		for serial := range uint32(60) {
			counts[Choose(all, None, serial)]++
		}
		return counts
	}
	assert.Equal(t, [4]int{0, 20, 20, 20}, spread())
	all[2].Fit = false
	assert.Equal(t, [4]int{0, 30, 0, 30}, spread())
}

func TestConnectionKeepsItsCopyUntilAPreferredOneHasBeenFitForAMinute(t *testing.T) {
	for name, preferred := range map[string]Copy{"own": {Own: true}, "equal, and the serial's": {}} {
		all := []Copy{preferred, {Fit: true, FitFor: time.Hour}}
		require.Equal(t, 1, Choose(all, 0, 0), name)
		all[0].Fit, all[0].FitFor = true, ReturnAfter-time.Second
		assert.Equal(t, 1, Choose(all, 1, 0), name)
		assert.Equal(t, 0, Choose(all, None, 0), name)
		all[0].FitFor = ReturnAfter
		assert.Equal(t, 0, Choose(all, 1, 0), name)
	}
	all := []Copy{{Fit: true}, {Primary: true, Fit: true, FitFor: time.Hour}}
	assert.Equal(t, 0, Choose(all, 0, 0), "a new copy is not left for a worse one")
}

func TestReportSurvivesItsEncoding(t *testing.T) {
	for _, r := range []Report{{}, {State: Replica, Age: time.Second}, {State: Leading, Position: Position{"abc", 9}, MapVersion: 3, Regrouping: true}} {
		got, ok := ParseReport(r.String() + " later\r\n")
		require.True(t, ok)
		assert.Equal(t, r, got)
	}
	_, ok := ParseReport("PONG\r\n")
	assert.False(t, ok)
}

// replicaView is the view of a replica whose shard owns the slots up to last.
func replicaView(last slot.Slot, open ...topology.Open) *topology.View {
	return &topology.View{Role: topology.RoleReplica, Nodes: []topology.Node{{Ranges: []slot.Range{{Last: last}}}}, PrimaryOpen: open}
}

func leadingAt(offset int64) Report { return Report{State: Leading, Position: Position{"h", offset}} }

func TestProofCoversASlotOnlyOnceItsKeysHaveArrived(t *testing.T) {
	var p Proof
	p.SetView(replicaView(0))
	early := p.Ask(time.Second)
	p.SetView(replicaView(1))
	early.Answer(leadingAt(10), 0)
	p.Ask(2*time.Second).Answer(leadingAt(20), 0)

	p.Applied(Position{"other", 99})
	_, proved := p.Age(3 * time.Second)
	require.False(t, proved)

	p.Applied(Position{"h", 19})
	age, _ := p.Age(3 * time.Second)
	assert.Equal(t, 2*time.Second, age)
	assert.Equal(t, slot.SetOf(slot.Range{}), p.Complete())
	assert.True(t, p.InDoubt())

	p.Applied(Position{"h", 20})
	assert.Equal(t, slot.SetOf(slot.Range{Last: 1}), p.Complete())
	assert.False(t, p.InDoubt())
}

func TestSlotThatMayHaveLostKeysNeedsALaterSample(t *testing.T) {
	for name, interrupt := range map[string]func(*Proof){
		"frozen":     func(p *Proof) { p.SetFrozen(slot.SetOf(slot.Range{First: 1, Last: 1})) },
		"opened":     func(p *Proof) { p.SetView(replicaView(1, topology.Open{Slot: 1})) },
		"given away": func(p *Proof) { p.SetView(replicaView(0)) },
		"reloaded":   (*Proof).Reset,
	} {
		var p Proof
		covered := func() bool { return new(p.Complete()).Has(1) }
		p.SetView(replicaView(1))
		p.Ask(1).Answer(leadingAt(1), 0)
		p.Applied(Position{"h", 1})
		require.True(t, covered(), name)

		p.Ask(2).Answer(leadingAt(2), 0)
		interrupt(&p)
		assert.False(t, covered(), name)
		p.SetFrozen(slot.Set{})
		p.SetView(replicaView(1))
		p.Applied(Position{"h", 2})
		assert.False(t, covered(), name)

		p.Ask(3).Answer(Report{State: Leading, Position: Position{"h", 2}, MapVersion: 1}, 0)
		p.Ask(4).Answer(Report{State: Leading, Position: Position{"h", 2}, Regrouping: true}, 0)
		p.Ask(5).Answer(Report{State: Replica, Position: Position{"h", 2}}, 0)
		p.Applied(Position{"h", 2})
		assert.False(t, covered(), name)

		p.Ask(6).Answer(leadingAt(2), 0)
		p.Applied(Position{"h", 2})
		assert.True(t, covered(), name)
	}
}

func TestLagCountsOnlyWhileThePrimaryIsAlive(t *testing.T) {
	primary, near, far := bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}
	v := &topology.View{Nodes: []topology.Node{{ID: primary}, {ID: near, Role: topology.RoleReplica}, {ID: far, Role: topology.RoleReplica}}}
	var table Table
	var dead bus.NodeID
	fit := func(now time.Duration) [3]bool {
		byNode := table.Judge(v, func(n *topology.Node) bool { return n.ID == dead }, now)
		return [3]bool{byNode[primary].Fit, byNode[near].Fit, byNode[far].Fit}
	}
	now := time.Hour
	assert.Equal(t, [3]bool{true, false, false}, fit(now), "no reports")
	table.Heard(primary, Report{State: Leading}, now)
	table.Heard(near, Report{State: Replica, Age: time.Second}, now)
	table.Heard(far, Report{State: Replica, Age: MaxLag + time.Second}, now)
	assert.Equal(t, [3]bool{true, true, false}, fit(now))

	dead = primary
	now += time.Minute
	assert.Equal(t, [3]bool{false, true, false}, fit(now), "after a crash")

	table.Heard(far, Report{State: Replica}, now)
	assert.Equal(t, [3]bool{false, false, true}, fit(now), "one replica still reaches the primary")

	table.Paused(v, 2*time.Minute)
	assert.Equal(t, [3]bool{false, false, false}, fit(now+time.Minute), "after a pause of the entry node")
}
