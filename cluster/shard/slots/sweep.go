package slots

import (
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// sweep follows the slots that change owner outside atomic migration.
type sweep struct {
	served   slot.Set // this node has owned them in this term
	asked    slot.Set // lost when the last survey began, and elsewhere in every view since
	orphaned slot.Set // confirmed, and elsewhere in every view since

	surveying, surveyed *topology.SlotTable // of the last survey that began, and of the last one that was confirmed
}

// setView protects the keys of every slot that can receive new ones.
func (w *sweep) setView(v *topology.View) {
	for _, set := range []*slot.Set{&w.asked, &w.orphaned} {
		for s := range set.All {
			if !Elsewhere(v, s) {
				set.Remove(s)
			}
		}
	}
	for s := range v.Opened.All {
		if _, owned := v.OwnerOf(s); owned && !v.MyShardOwns(s) {
			w.served.Remove(s)
		}
	}
}

// Survey lists the slots of other shards in which the node must look for keys.
type Survey struct {
	// Foreign slots with keys are reported as core.AdminLoaded, which marks them as importing.
	Foreign slot.Set
	// Lost slots with keys are reported as core.AdminStray, which marks those that were lost during a migration.
	Lost slot.Set
}

// Survey begins a survey if the owners have changed since the last confirmed one. Call it periodically, once the cluster machine
// knows which slots had keys at startup.
func (t *Table) Survey(in Input) (_ Survey, due bool) {
	var survey Survey
	v, w := in.View, &t.sweep
	if !in.Primary || !v.Leading {
		*w = sweep{}
		return survey, false
	}
	if v.Owner == w.surveyed {
		return survey, false
	}
	w.surveying, w.asked = v.Owner, slot.Set{}
	for s := range slot.Slot(slot.Count) {
		switch _, owned := v.OwnerOf(s); {
		case !owned:
		case v.MyShardOwns(s):
			if t.newest.MyShardOwns(s) {
				w.served.Add(s)
			}
		default:
			t.surveySlot(in, s, &survey)
		}
	}
	return survey, true
}

// Idle reports whether Survey, Freeze and Plan would all have nothing to do.
func (t *Table) Idle(in Input) bool {
	w := &t.sweep
	noSurveyWork := w.surveyed == in.View.Owner
	if !in.Primary || !in.View.Leading {
		noSurveyWork = w.surveying == nil
	}
	transit := in.Transit.Slots()
	return noSurveyWork && transit.Empty() && w.orphaned.Empty() && t.logged.Empty() && t.frozen.Empty()
}

// surveySlot handles a slot of another shard.
func (t *Table) surveySlot(in Input, s slot.Slot, survey *Survey) {
	switch t.State(in, s) {
	case Foreign:
		survey.Foreign.Add(s)
	case Lost:
		survey.Lost.Add(s)
		if Elsewhere(t.newest, s) {
			t.sweep.asked.Add(s)
		}
	default:
		t.sweep.served.Remove(s)
	}
}

// Confirm ends the last survey after the cluster machine has acted on both reports. reported are the lost slots that had keys.
func (t *Table) Confirm(reported *slot.Set) {
	w := &t.sweep
	for s := range reported.All {
		if w.asked.Has(s) {
			w.orphaned.Add(s)
		}
	}
	w.served.Subtract(&w.asked)
	w.surveyed, w.asked = w.surveying, slot.Set{}
}

// Swept records that orphaned slots have no keys any more.
func (t *Table) Swept(slots *slot.Set) { t.sweep.orphaned.Subtract(slots) }
