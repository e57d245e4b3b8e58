package slots

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The owners of a slot, as indexes into View.Nodes.
const (
	self  = 0
	other = 1
	none  = topology.NoOwner
)

// only is the slot of the scripted tests.
var only = slot.SetOf(slot.Range{})

// node drives a Table as the server does.
type node struct {
	Table
	in Input
}

// newNode returns a primary with a lease. No slot has an owner.
func newNode() *node {
	v := &topology.View{Owner: new(topology.SlotTable), Leading: true, Serving: true, Primary: self}
	v.Rec.Epoch = 1
	for s := range v.Owner {
		v.Owner[s] = none
	}
	n := &node{in: Input{View: v, Transit: new(topology.Transit), Primary: true}}
	n.SetView(v)
	return n
}

// announce delivers a changed view without publishing it.
func (n *node) announce(change func(*topology.View)) {
	v := *n.Newest()
	change(&v)
	n.SetView(&v)
}

func (n *node) publish() { n.in.View = n.Newest() }

func setOwner(s slot.Slot, owner uint16) func(*topology.View) {
	return func(v *topology.View) {
		owners := *v.Owner
		owners[s], v.Owner = owner, &owners
	}
}

type step func(*node)

func view(change func(*topology.View)) step {
	return func(n *node) { n.announce(change); n.publish() }
}

func owner(o uint16) step       { return view(setOwner(0, o)) }
func unpublished(o uint16) step { return func(n *node) { n.announce(setOwner(0, o)) } }

func role(primary bool) step {
	return func(n *node) { n.in.Primary = primary; n.Reset() }
}

var (
	mark       = view(func(v *topology.View) { v.Opened = only })
	unmark     = view(func(v *topology.View) { v.Opened = slot.Set{} })
	leaseEnds  = view(func(v *topology.View) { v.Serving = false })
	replaced   = view(func(v *topology.View) { v.Leading = false })
	reelected  = view(func(v *topology.View) { v.Leading = true })
	announcing = view(func(v *topology.View) { v.Giving = &topology.Giving{Ask: only} })
)

func ask(n *node)       { n.Survey(n.in) }
func confirm(n *node)   { n.Confirm(&only) }
func survey(n *node)    { ask(n); confirm(n) }
func noKeys(n *node)    { ask(n); n.Confirm(&slot.Set{}) }
func exporting(n *node) { n.in.Transit.Outgoing = only; n.Claim(&only) }
func importing(n *node) { n.in.Transit.Incoming = only; n.Claim(&only) }
func jobLost(n *node)   { n.Unclaim(&only) }
func jobEnds(n *node)   { n.Unclaim(&only); n.Settle(&only) }
func fenced(n *node)    { n.Settle(&only) }
func restarted(n *node) { n.SetLogged(only) }
func adopted(n *node)   { n.Adopt(n.in.Transit); n.DropLogged() }

func run(steps ...step) *node {
	n := newNode()
	for _, s := range steps {
		s(n)
	}
	return n
}

func TestStatesAndPlans(t *testing.T) {
	lost := func(n *node) { owner(self)(n); survey(n); owner(other)(n) }
	exported := func(n *node) { owner(self)(n); exporting(n); owner(other)(n) }
	idle, waits := Plan{}, Plan{Pending: true}
	sweep, trim := Plan{Sweep: only, Pending: true}, Plan{Trim: only, Pending: true}
	fence, release := Plan{Fence: only, Pending: true}, Plan{Release: only, Pending: true}
	for name, c := range map[string]struct {
		steps []step
		state State
		plan  Plan
	}{
		"never owned":                     {[]step{owner(other), survey}, Foreign, idle},
		"lost, not yet reported":          {[]step{lost}, Lost, idle},
		"lost, no answer":                 {[]step{lost, ask}, Lost, idle},
		"lost and confirmed":              {[]step{lost, survey}, Orphaned, sweep},
		"lost without keys":               {[]step{lost, noKeys}, Foreign, idle},
		"lost during a migration":         {[]step{lost, ask, mark, confirm}, Open, idle},
		"imported into before the survey": {[]step{lost, mark, unmark, survey}, Foreign, idle},
		"imported into during the survey": {[]step{lost, ask, mark, unmark, confirm}, Foreign, idle},
		"imported into during the sweep":  {[]step{lost, survey, mark, unmark}, Foreign, idle},
		"lost twice during the survey":    {[]step{lost, ask, owner(self), owner(other), confirm}, Lost, idle},
		"returning during the sweep":      {[]step{lost, survey, unpublished(self)}, Foreign, idle},
		"sweep without a lease":           {[]step{lost, survey, leaseEnds}, Orphaned, sweep},
		"sweep by a replaced primary":     {[]step{lost, survey, replaced}, Orphaned, waits},
		"lost in an earlier term":         {[]step{lost, role(false), role(true), survey}, Foreign, idle},
		"lost while not leading":          {[]step{lost, replaced, ask, reelected, survey}, Foreign, idle},
		"owned only as a replica":         {[]step{role(false), lost, role(true), survey}, Foreign, idle},
		"unassigned":                      {[]step{owner(self), survey, owner(none), survey}, Unassigned, idle},
		"unassigned, then assigned":       {[]step{owner(self), survey, owner(none), survey, owner(other), survey}, Orphaned, sweep},
		"import in progress":              {[]step{owner(other), importing, survey}, Moving, idle},
		"import completed":                {[]step{owner(other), importing, owner(self), jobEnds}, Retained, release},
		"import failed":                   {[]step{owner(other), importing, jobEnds}, Obsolete, trim},
		"import of an unassigned slot":    {[]step{owner(other), importing, owner(none), jobEnds}, Obsolete, trim},
		"import failed, slot arriving":    {[]step{owner(other), importing, jobEnds, unpublished(self)}, Obsolete, waits},
		"import with an unknown outcome":  {[]step{owner(other), importing, jobLost}, InDoubt, fence},
		"second import":                   {[]step{owner(other), importing, jobEnds, importing, jobLost}, InDoubt, fence},
		"export completed":                {[]step{exported, jobEnds}, Obsolete, trim},
		"export failed":                   {[]step{owner(self), exporting, jobEnds}, Retained, release},
		"export of an unassigned slot":    {[]step{owner(self), exporting, owner(none), jobEnds}, Retained, release},
		"export unknown to the target":    {[]step{exported, announcing, jobEnds}, Giving, waits},
		"export without a lease":          {[]step{exported, jobEnds, leaseEnds}, Obsolete, waits},
		"export seen by a replica":        {[]step{exported, jobEnds, role(false)}, InDoubt, idle},
		"export of an earlier term":       {[]step{exported, jobEnds, role(false), role(true)}, InDoubt, fence},
		"export fenced":                   {[]step{exported, jobLost, fenced}, Obsolete, trim},
		"job of an earlier term":          {[]step{exported, role(false), role(true)}, Moving, idle},
		"export log":                      {[]step{owner(other), restarted, survey}, Logged, Plan{Adopt: true, Pending: true}},
		"export log without a lease":      {[]step{owner(other), restarted, leaseEnds}, Logged, waits},
		"export log adopted":              {[]step{owner(other), restarted, adopted}, InDoubt, fence},
		"export log names an opened slot": {[]step{owner(other), restarted, mark, adopted}, Open, idle},
	} {
		t.Run(name, func(t *testing.T) {
			n := run(c.steps...)
			require.Equal(t, c.state.String(), n.State(n.in, 0).String())
			require.True(t, c.plan == n.Plan(n.in), "the plan differs")
			require.Equal(t, c.plan == sweep || c.plan == trim, n.MayDelete(n.in, 0))
		})
	}
}

func TestSurveyRepeatsUntilConfirmed(t *testing.T) {
	n := run(owner(self), survey, owner(other), view(setOwner(1, other)), ask)
	s, due := n.Survey(n.in)
	require.True(t, due)
	require.Equal(t, []string{"0", "1"}, []string{s.Lost.String(), s.Foreign.String()})
	confirm(n)
	_, due = n.Survey(n.in)
	require.False(t, due)
}

func TestATableIsIdleAfterItsSurvey(t *testing.T) {
	n := run(owner(self))
	require.False(t, n.Idle(n.in))
	survey(n)
	require.True(t, n.Idle(n.in))
	role(false)(n)
	require.True(t, n.Idle(n.in), "a replica surveys nothing")
}

func TestHiddenAndFrozenSlots(t *testing.T) {
	freeze := func(n *node) { n.Freeze(n.in) }
	released := func(n *node) { *n.in.Transit = topology.Transit{MapVersion: 2} }
	mapArrives := view(func(v *topology.View) { v.SlotVer = 2 })
	primaryImports := view(func(v *topology.View) { v.PrimaryOpen = []topology.Open{{Importing: true}} })
	for name, c := range map[string]struct {
		steps          []step
		hidden, frozen bool
	}{
		"incoming":                        {[]step{owner(other), importing}, true, false},
		"incoming, about to be routed":    {[]step{owner(other), importing, unpublished(self)}, false, false},
		"outgoing":                        {[]step{owner(self), exporting}, false, true},
		"handed off":                      {[]step{owner(other), exporting}, true, true},
		"released on a primary":           {[]step{owner(self), exporting, freeze, released}, false, false},
		"released ahead of the map":       {[]step{role(false), owner(self), exporting, freeze, released}, false, true},
		"released, and the map is known":  {[]step{role(false), owner(self), exporting, freeze, released, mapArrives}, false, false},
		"logged and owned":                {[]step{owner(self), restarted}, false, true},
		"logged on a replica":             {[]step{role(false), owner(other), restarted}, true, false},
		"logged, and open on the primary": {[]step{role(false), owner(other), restarted, primaryImports}, false, false},
	} {
		n := run(c.steps...)
		hidden := n.Hidden(n.in.Transit)
		frozen, _ := n.Freeze(n.in)
		require.Equal(t, [2]bool{c.hidden, c.frozen}, [2]bool{hidden.Has(0), frozen.Has(0)}, name)
	}
}
