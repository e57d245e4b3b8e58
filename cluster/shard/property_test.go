package shard

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
)

var (
	errDroppedWrite   = errors.New("a write was admitted while the journal relays")
	errDroppedRecord  = errors.New("a background write is permitted while the journal relays")
	errRefusedByOwner = errors.New("the primary answered READONLY")
)

// world is a cluster node whose machine, worker and client interleave at random.
type world struct {
	rig
	rnd *rand.Rand

	// The machine's last decisions.
	view     View
	role     Role
	pause    uint64
	readOnly bool
	health   Health
	counter  uint64

	// The worker.
	awake, performed bool
	task             Task

	drained      uint64     // the token of the last TaskDrain, until a write is admitted
	waiting      bool       // strict replies of the current or last term wait
	flushOrdered bool       // and no TaskFlush has begun since
	refusedUnder *Admission // a write has been refused as read-only, but not routed yet
}

func (w *world) step(in Input) Effects {
	e := w.Step(in)
	w.awake = w.awake || e.Wake
	return e
}

func (w *world) decide() {
	w.counter++
	switch w.rnd.IntN(9) {
	case 0, 1, 2:
		w.role = []Role{lead, follow, undecided}[w.rnd.IntN(3)]
		w.view = View{}
		if w.role.Role == topology.RolePrimary {
			w.view = elected
		}
		w.role.Flush = w.rnd.IntN(8) == 0
		w.flushOrdered = w.flushOrdered || w.role.Flush
		w.step(w.view)
		w.step(w.role)
	case 3, 4:
		w.pause = w.counter * w.rnd.Uint64N(2)
		w.step(Pause{Tok: w.pause})
	case 5:
		w.health = Health{Seq: w.counter, Shortage: w.counter * w.rnd.Uint64N(2), Stale: w.rnd.IntN(2) == 0}
		w.step(w.health)
	case 6:
		w.readOnly = w.rnd.IntN(4) != 0
		w.step(ReadOnly(w.readOnly))
	case 7:
		w.step(Loaded{})
	case 8:
		w.step(Strict(w.rnd.IntN(2) == 0))
	}
}

// advance lets the worker either take a task or perform the one it has.
func (w *world) advance() error {
	if !w.awake {
		return nil
	}
	if w.task.Kind == TaskNone || w.performed {
		w.awake, w.performed = false, false
		w.task = w.step(Next{}).Task
		w.awake = w.awake || w.task.Kind != TaskNone
		w.flushOrdered = w.flushOrdered && w.task.Kind != TaskFlush
		return nil
	}
	write := w.State().Admission.Write()
	switch kind := w.task.Kind; {
	case kind == TaskPromote && w.relaying && w.waiting:
		return errors.New("a new term began before the replies of the last one were failed")
	case kind == TaskFlush && w.relaying:
		return errors.New("the store was flushed under a running link")
	case kind == TaskSwitch && w.task.Strict && w.State().Paused != 0:
		return errors.New("a barrier was appended during a handover")
	case kind == TaskSwitch:
		w.waiting, w.performed = w.task.Strict, true
		return nil
	case kind == TaskFailWrites && write == Admit && w.cfg.Strict && w.health.Shortage == w.task.Shortage:
		return errors.New("a shortage was excused while writes are admitted")
	case kind == TaskFailReplies:
		w.waiting = false
	case kind == TaskDrain:
		w.drained = w.task.Pause
	}
	term, strict := w.State().Term, w.cfg.Strict
	if w.rnd.IntN(8) == 0 { // between the start of a term and its report
		w.step(Strict(!strict))
	}
	w.perform(w.task)
	w.waiting, w.performed = w.waiting || strict && w.State().Term > term, true
	return nil
}

// write advances the client by one of the dispatcher's two steps: admission, then routing.
func (w *world) write() error {
	a := w.State().Admission
	if old := w.refusedUnder; old != nil {
		w.refusedUnder = nil
		if w.view.Serving && old.RoleVersion == a.RoleVersion {
			return errRefusedByOwner
		}
	} else if a.Write() == RefuseReadOnly {
		w.refusedUnder = &a
	}
	return nil
}

func (w *world) check() error {
	s := w.State()
	if s.Admission.Write() == Admit {
		w.drained = 0
		if w.relaying && (w.readOnly || w.view.Serving) {
			return errDroppedWrite
		}
	}
	switch {
	case s.Leading && w.relaying:
		return errDroppedRecord
	case s.Leading && (w.flushOrdered || w.task.Kind == TaskFlush):
		return errors.New("a background write is permitted before the flush")
	case s.Admission.Write() == Admit && (w.flushOrdered || w.task.Kind == TaskFlush):
		return errors.New("a client write is admitted before the flush")
	case s.Paused != 0 && s.Paused != w.drained && w.task.Kind != TaskDrain:
		return errors.New("a pause is reported, but writes have not drained")
	case s.Admission.Write() == Admit && s.Term != 0 && w.waiting != s.Strict:
		return errors.New("a write is admitted while the commit path is in the other mode")
	case w.waiting && !s.HoldsReplies:
		return errors.New("waiting replies were released")
	}
	return nil
}

// settled checks that the last decisions are in force once the worker is idle.
func (w *world) settled() error {
	s := w.State()
	switch {
	case !s.Started || s.Paused != w.pause || (s.Admission.Holds != 0) != (w.pause != 0) || w.flushOrdered:
		return fmt.Errorf("pause %d or a flush is not in force: %+v", w.pause, s)
	case w.role.Role == topology.RolePrimary && !s.Leading, w.role.IP != "" && s.Phase != Following:
		return fmt.Errorf("role %+v is not in force: %+v", w.role, s)
	case s.HoldsReplies != (w.cfg.Strict && !w.relaying) && w.pause == 0:
		return fmt.Errorf("replies wait on a replica, or not on a primary: %+v", s)
	}
	return nil
}

func explore(seed uint64, off Rule) error {
	rnd := rand.New(rand.NewPCG(seed, 0))
	w := &world{rnd: rnd, role: undecided, readOnly: true}
	w.Ablated = Ablated{New(Config{Cluster: true, ReadOnly: true, Strict: rnd.IntN(2) == 0}), off}
	w.relaying = rnd.IntN(2) == 0
	actors := []func() error{func() error { w.decide(); return nil }, w.advance, w.advance, w.advance, w.write}
	for range 300 {
		if err := errors.Join(actors[rnd.IntN(len(actors))](), w.check()); err != nil {
			return err
		}
	}
	w.step(Loaded{})
	for range 50 {
		if err := errors.Join(w.advance(), w.check()); err != nil {
			return err
		}
	}
	if w.awake {
		return errors.New("the worker does not become idle")
	}
	return w.settled()
}

const seeds = 2000

func TestRandomInterleavings(t *testing.T) {
	for seed := range uint64(seeds) {
		require.NoError(t, explore(seed, 0), "seed %d", seed)
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	for rule, want := range map[Rule]error{
		RuleReadmit:            errRefusedByOwner,
		RuleRoleBeforeClients:  errDroppedWrite,
		RuleLeadAfterPromotion: errDroppedRecord,
		RuleHoldWhilePromoting: errDroppedWrite,
	} {
		found := false
		for seed := uint64(0); seed < seeds && !found; seed++ {
			found = errors.Is(explore(seed, rule), want)
		}
		require.True(t, found, "without rule %d, no seed shows: %v", rule, want)
	}
}
