package plan

import (
	"bytes"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// This file plans a transaction in which a write to one slot depends on the data of another. The entry node derives the
// writes from probes, which are reads that run when the slots are locked. Probes therefore do not see the transaction's
// own writes.
//
// A command such as RPOPLPUSH is planned as it would be outside a transaction only if no earlier command writes its
// keys. Otherwise it runs on copies of its keys (compute.go), as RENAME and scripts across slots always do. So does
// each earlier command that shares a key with one that runs on copies. The copies are written back first, and the
// remaining commands then run on their owners.

// step derives the writes of one command from the replies to all probes. Its merge takes the replies to those writes.
type step func(probed [][]byte) ([]txn.Op, merge)

// dependent reports whether c spans slots and does not split by key.
func (c Command) dependent() bool {
	keys := keysOf(c)
	if !dispatch.Executable(c.Cmd) || !c.spans(keys) {
		return false
	}
	switch c.Cmd.Dist.Split {
	case dist.ConcatByKey, dist.ConcatByItem, dist.SumByKey, dist.SetByKey, dist.ReadStreams:
		return false
	case dist.SetWithOptions:
		options, ok := msetexOptions(c, keys)
		return !ok || slices.ContainsFunc(options, isCondition)
	}
	return true
}

// usesWholeSlot reports whether c may use any key of its slots.
func (c Command) usesWholeSlot() bool {
	return c.runsScript() && !c.spans(keysOf(c)) || dispatch.UnitFlags(c.Cmd, c.Argv)&command.WholeDB != 0
}

// sortsByPattern reports whether c is a SORT that reads other keys. It lacks the flag WholeDB if they are in the slot of its source.
func (c Command) sortsByPattern() bool { return len(c.patternPrefixes()) > 0 }

// patternPrefixes returns the text before the star of each pattern of a SORT.
func (c Command) patternPrefixes() (prefixes []string) {
	if name := c.Cmd.LowerName(); name != "sort" && name != "sort_ro" {
		return nil
	}
	for i := 2; i+1 < len(c.Argv); i++ {
		takesPattern := bytes.EqualFold(c.Argv[i], []byte("by")) || bytes.EqualFold(c.Argv[i], []byte("get"))
		if prefix, _, found := bytes.Cut(c.Argv[i+1], []byte("*")); takesPattern && found {
			prefixes = append(prefixes, string(prefix))
		}
	}
	return prefixes
}

// usesRules reports whether c may use other time series of its slots.
func (c Command) usesRules() bool {
	return c.Cmd.Group == command.TimeSeries && c.Cmd.UsesLinks(c.Argv)
}

// footprint is the data that some commands may use. It ignores databases.
type footprint struct {
	keys         map[string]bool
	slots, whole slot.Set // of the keys; those in which any key may be used
}

func (f *footprint) add(c Command, whole bool) {
	for _, key := range dataKeys(c) {
		f.keys[string(c.Argv[key.Index])] = true
		f.slots.Add(c.slot(key))
		if whole || c.usesRules() {
			f.whole.Add(c.slot(key))
		}
	}
	for _, name := range c.derivedNames() {
		f.keys[name] = true
	}
}

func (f *footprint) hasPrefix(prefix string) bool {
	for key := range f.keys {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

func (f *footprint) overlaps(c Command) bool {
	if slices.ContainsFunc(c.patternPrefixes(), f.hasPrefix) {
		return true
	}
	if slices.ContainsFunc(c.derivedNames(), func(name string) bool { return f.keys[name] }) {
		return true
	}
	whole := c.usesWholeSlot() || c.usesRules()
	return slices.ContainsFunc(dataKeys(c), func(key command.KeyRef) bool {
		return f.keys[string(c.Argv[key.Index])] || f.whole.Has(c.slot(key)) || whole && f.slots.Has(c.slot(key))
	})
}

// dataKeys is keysOf without shard channels.
func dataKeys(c Command) []command.KeyRef {
	if !dispatch.Executable(c.Cmd) || c.Cmd.Dist.Has(dist.Portable) {
		return nil
	}
	return keysOf(c)
}

// chooseCopies reports for each command whether it runs on copies.
func chooseCopies(commands []Command) []bool {
	onCopies := make([]bool, len(commands))
	written, copied := footprint{keys: map[string]bool{}}, footprint{keys: map[string]bool{}}
	for i, c := range commands {
		onCopies[i] = c.dependent() && (c.Cmd.Dist.Split == dist.Copy || written.overlaps(c))
		if c.writes() {
			written.add(c, c.usesWholeSlot())
		}
	}
	for i, c := range slices.Backward(commands) {
		onCopies[i] = onCopies[i] || copied.overlaps(c)
		if onCopies[i] {
			copied.add(c, false)
		}
	}
	return onCopies
}

func (b *builder) dependentTransaction(anchor slot.Slot) resp.Error {
	u, commands := &b.plan.Unit, b.request.Commands
	var copied []Command
	var outcomes []outcome // of the current attempt
	steps, written := make([]step, len(commands)), footprint{keys: map[string]bool{}}
	for i, onCopies := range chooseCopies(commands) {
		switch c, at := commands[i], len(copied); {
		case onCopies && (c.sortsByPattern() || c.usesWholeSlot() && !c.runsScript()):
			return errPattern
		case onCopies:
			copied = append(copied, c)
			steps[i] = func([][]byte) ([]txn.Op, merge) { return outcomes[at].messages, fixed(outcomes[at].reply) }
			if keys := keysOf(c); c.spans(keys) {
				u.Admit = append(u.Admit, check(c))
			} else {
				u.Checks = append(u.Checks, txn.Op{Call: check(c), Slot: c.slot(keys[0])})
			}
		default:
			alone := &builder{Planner: b.Planner, request: b.request, proto: b.proto, maxBytes: b.maxBytes}
			var refusal resp.Error
			if c.dependent() {
				refusal = alone.command(c)
			} else {
				alone.plan.Reply, refusal = alone.queued(i, anchor)
			}
			if refusal != "" {
				return refusal
			}
			steps[i] = b.include(&alone.plan, c.writes() || written.overlaps(c))
		}
		if c := commands[i]; c.writes() {
			written.add(c, c.usesWholeSlot())
		}
	}
	cp, unmet := b.copyKeys(copied...), b.probeConditions()
	b.decideBy(func(probed [][]byte) (writes []txn.Op, _ merge) {
		if reply := unmet(probed); reply != nil {
			return nil, fixed(reply)
		}
		if len(copied) > 0 {
			var failure resp.Error
			writes, outcomes, failure = cp.evaluate(probed)
			if failure != "" {
				return nil, fixed(errorReply(resp.ErrExecAbortBecause(failure)))
			}
		}
		merges := make([]merge, len(steps))
		for i, step := range steps {
			own, reply := step(probed)
			first := len(writes)
			writes, merges[i] = append(writes, own...), func(replies [][]byte) []byte { return reply(replies[first : first+len(own)]) }
		}
		return writes, array(merges)
	})
	if len(u.Ops) == 0 { // all commands with keys are invalid, so the unit may not run
		u.Plan(nil)
	}
	return ""
}

// include adds the plan that a command would have alone. If that is a list of calls and late is set, they run after the decision.
func (b *builder) include(p *Plan, late bool) step {
	u, own := &b.plan.Unit, &p.Unit
	u.Checks, u.Admit, u.Grows = append(u.Checks, own.Checks...), append(u.Admit, own.Admit...), append(u.Grows, own.Grows...)
	if own.Plan == nil && late {
		b.holdFor(own.Ops)
		return func([][]byte) ([]txn.Op, merge) { return own.Ops, p.Reply }
	}
	first := len(u.Ops)
	u.Ops = append(u.Ops, own.Ops...)
	return func(probed [][]byte) ([]txn.Op, merge) {
		probed = probed[first : first+len(own.Ops)]
		if own.Plan != nil {
			return own.Plan(probed), p.Reply
		}
		return nil, func([][]byte) []byte { return p.Reply(probed) }
	}
}

// holdFor adds probes that do nothing but hold the slots of calls that run after the decision.
func (b *builder) holdFor(calls []txn.Op) {
	u, ping := &b.plan.Unit, [][]byte{[]byte("PING")}
	for _, op := range calls {
		u.Ops = append(u.Ops, txn.Op{Call: txn.Call{Argv: ping}, Slot: op.Slot, Write: true})
		if !op.Write {
			u.PlannedReads++
		}
	}
}
