package plan

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// A script on copies may use a derived key: one that it has not declared, in a slot that it has declared. The plan learns such keys by
// running the script. After the first key without a copy, the run is only a trial. It continues as if such keys were missing, to learn
// more of them, and its results are discarded. The next plan copies the keys too.

const (
	// maxScriptRuns bounds the runs of one request, of which all but the last are trials.
	maxScriptRuns = 8
	// maxTrialCalls ends a trial, because a script may loop until it finds a key that the trial treats as missing.
	maxTrialCalls = 1 << 15
)

func errTooManyRuns(key string) resp.Error {
	return resp.Errorf("%s. After %d attempts, a script across slots still needed more than its declared keys, and %.100q is not one. It had no effect",
		resp.ErrCrossSlot, maxScriptRuns, key)
}

// derivedKeys is what the trials of a request have learned.
type derivedKeys struct {
	keys    []extraKey
	index   map[extraKey]int // in keys
	planned int              // the number of leading keys that the current plan copies
	trials  int
	spent   time.Duration // in the trials
}

// learn records a key that a script uses, and reports whether the current plan copies it.
func (d *derivedKeys) learn(key extraKey) (copied bool) {
	i, known := d.index[key]
	if known {
		return i < d.planned
	}
	if d.index == nil {
		d.index = map[extraKey]int{}
	}
	d.index[key] = len(d.keys)
	d.keys = append(d.keys, key)
	return false
}

// planDerived gives each script the derived keys in its slots, and returns the size of their names. It starts a new plan.
func (r *Request) planDerived() (size int64) {
	d := &r.derived
	if len(d.keys) == 0 {
		return 0
	}
	if len(d.keys) > d.planned {
		d.trials++
	}
	d.planned = len(d.keys)
	bySlot := map[slot.Slot][]string{}
	for _, key := range d.keys {
		at := r.Groups.OfString(key.name.key)
		bySlot[at] = append(bySlot[at], key.name.key)
		size += int64(len(key.name.key)) + wordBytes
	}
	for i := range r.Commands {
		r.Commands[i].derived = bySlot
	}
	return size
}

// derivedNames returns the derived keys that c may use.
func (c Command) derivedNames() (names []string) {
	if !c.runsScript() || len(c.derived) == 0 {
		return nil
	}
	slots := c.declaredSlots()
	for at := range slots.All {
		names = append(names, c.derived[at]...)
	}
	return names
}

func (c Command) declaredSlots() (slots slot.Set) {
	for _, ref := range keysOf(c) {
		slots.Add(c.slot(ref))
	}
	return slots
}

// addDerived adds the derived keys to the operands. Each shard must also admit their databases, because it has not seen the script's SELECT.
func (cp *copies) addDerived() {
	var databases []int
	for _, key := range cp.request.derived.keys {
		cp.addExtra(key)
		if db := key.name.db; db != cp.request.Commands[0].DB && !slices.Contains(databases, db) {
			databases = append(databases, db)
			cp.plan.Unit.Admit = append(cp.plan.Unit.Admit, txn.Call{Argv: [][]byte{[]byte("SELECT"), decimal(int64(db))}})
		}
	}
}

// useKey checks a key or a shard channel of a script's call.
func (x *sandbox) useKey(c Command, name keyName, ref command.KeyRef) {
	isChannel := c.Cmd.Flags&command.PubSub != 0
	switch {
	case x.declared[name] && !isChannel, x.failure != "":
	case x.slots.Has(c.slot(ref)):
		if !isChannel {
			x.useDerived(name)
		}
	case x.declared[name]: // a shard channel does not follow its key into a group, so its slot is not held
		x.fail(errUndeclared(name.key))
	default:
		x.refuse(errUndeclared(name.key), name.key)
	}
}

// useDerived turns the run into a trial unless the plan has copied the key.
func (x *sandbox) useDerived(name keyName) {
	d := &x.request.derived
	known := len(d.keys)
	switch copied := d.learn(extraKey{name, x.script.writes()}); {
	case copied:
	case d.trials+1 >= maxScriptRuns:
		x.refuse(errTooManyRuns(name.key), name.key)
	default:
		x.trial = true
		if len(d.keys) > known {
			x.spend([]byte(name.key))
		}
	}
}

// refuse ends the run with err, and with advice on the script's keys and the undeclared ones. A trial may have come here only
// because it saw wrong data, so it gives no advice.
func (x *sandbox) refuse(err resp.Error, undeclared string) {
	if !x.trial && x.failure == "" {
		err += x.request.advice(x.script, []byte(undeclared))
	}
	x.fail(err)
}

// countTrialCall ends a trial after maxTrialCalls.
func (x *sandbox) countTrialCall() {
	if !x.trial {
		return
	}
	x.trialCalls++
	if x.trialCalls > maxTrialCalls {
		x.fail(resp.ErrTryAgain)
	}
}

// timeoutError returns the error for a script that has reached the time limit, which includes the trials.
func (x *sandbox) timeoutError() resp.Error {
	keys := x.request.derived.keys
	if len(keys) == 0 {
		return errScriptTime
	}
	return errScriptTime + x.request.advice(x.script, []byte(keys[len(keys)-1].name.key))
}
