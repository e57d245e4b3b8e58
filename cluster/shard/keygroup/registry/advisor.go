package registry

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/store/slot"
)

// maxScripts bounds the remembered scripts of each kind, and maxNamedScripts those that a message names.
const (
	maxScripts      = 32
	maxNamedScripts = 3
)

// kind is the way in which a script uses several slots.
type kind uint8

const (
	declared   kind = iota // it works with several shards, on copies of its keys
	undeclared             // it fails with several shards
	costly                 // it has copied large values
	crossing               // it is any write that may move a value between slots
)

// script is immutable.
type script struct {
	name  string // a digest, or the name of a function
	kind  kind
	usage *keygroup.Usage
	key   string // one that it has used outside its slot; empty for the whole keyspace
}

// Advisor remembers the scripts that use several slots, and implements dispatch.ScriptAdvisor. Any goroutine may use it.
type Advisor struct {
	groups       func() *slot.Groups
	onUndeclared func()                   // if not nil, it is called after ObserveScript has seen an undeclared key
	scripts      atomic.Pointer[[]script] // copied on write
	dismissed    atomic.Bool              // by KEYGROUP DISMISS
	refused      atomic.Bool              // a second shard has been refused
	proposed     atomic.Pointer[proposed] // the last result of allProposals
}

// proposed has the proposals for one version of the scripts and the groups. It is immutable.
type proposed struct {
	scripts *[]script
	groups  *slot.Groups
	lines   []string
}

// note records the keys of a call, of which the last is outside its slot. It returns the record that has them, and whether that is new.
func (a *Advisor) note(name string, k kind, keys [][]byte) (_ script, first bool) {
	g := a.groups()
	for {
		old := a.scripts.Load()
		own := -1
		for i, s := range *old {
			if s.kind != k {
				continue
			}
			_, unprefixed := s.usage.Unprefixed(g)
			if unprefixed && s.name == name || !unprefixed && s.usage.Covers(keys) && !s.usage.Grouped(g) {
				return s, false
			}
			if s.name == name {
				own = i
			}
		}
		all := slices.Clone(*old)
		s := script{name: name, kind: k, usage: new(keygroup.Usage), key: fmt.Sprintf("%.100s", keys[len(keys)-1])}
		if own >= 0 {
			s.usage = all[own].usage
			all = slices.Delete(all, own, own+1)
		} else if count(all, k) == maxScripts {
			all = slices.DeleteFunc(all, func(s script) bool { return s.kind == k && s.usage.Grouped(g) })
		}
		s.usage = s.usage.With(g, keys)
		if count(all, k) == maxScripts {
			return s, false
		}
		if a.scripts.CompareAndSwap(old, new(append(all, s))) {
			return s, own < 0
		}
	}
}

func count(all []script, k kind) (n int) {
	for _, s := range all {
		if s.kind == k {
			n++
		}
	}
	return n
}

// hasRoom reports whether note could keep a record of a script. It does not allocate.
func (a *Advisor) hasRoom(name string, k kind) bool {
	all, g := *a.scripts.Load(), a.groups()
	replaceable := func(s script) bool { return s.kind == k && (s.name == name || s.usage.Grouped(g)) }
	return count(all, k) < maxScripts || slices.ContainsFunc(all, replaceable)
}

// ObserveScript records a call that works because there is only one shard. The last key is outside the script's slot.
func (a *Advisor) ObserveScript(name string, keys [][]byte, isDeclared bool) {
	k := undeclared
	if isDeclared {
		k = declared
	} else if a.onUndeclared != nil {
		defer a.onUndeclared()
	}
	if !a.hasRoom(name, k) {
		return
	}
	s, _ := a.note(name, k, keys)
	// The call has used two slots, so no group can have cured it. Its keys are in two groups, or one is a shard channel.
	if k == undeclared && s.usage.Grouped(a.groups()) {
		a.note(name, undeclared, [][]byte{nil, keys[len(keys)-1]})
	}
}

// AdviseScript returns the sentences for the error of a script that has failed at the last of keys.
func (a *Advisor) AdviseScript(name string, keys [][]byte) string {
	s, _ := a.note(name, undeclared, keys)
	return keygroup.Advice(a.proposal(s))
}

// NoteCostly records a script that copies large values. It returns the line of its group or "", and reports whether the script is new.
func (a *Advisor) NoteCostly(name string, keys [][]byte) (line string, first bool) {
	s, first := a.note(name, costly, keys)
	return a.proposal(s), first
}

// NoteCrossing records the keys of a write that may move a value between slots. name tells its kind of call from others.
func (a *Advisor) NoteCrossing(name string, keys [][]byte) {
	if len(keys) > 0 && a.hasRoom(name, crossing) {
		a.note(name, crossing, keys)
	}
}

// proposal does not widen a script's group for a crossing write, which works without one.
func (a *Advisor) proposal(s script) string {
	var others []*keygroup.Usage
	for _, other := range *a.scripts.Load() {
		if other.kind != crossing || s.kind == crossing {
			others = append(others, other.usage)
		}
	}
	return s.usage.Proposal(a.groups(), others)
}

// open returns the scripts of some kinds whose keys have not been grouped since.
func (a *Advisor) open(kinds ...kind) []script {
	return slices.DeleteFunc(slices.Clone(*a.scripts.Load()), func(s script) bool {
		return !slices.Contains(kinds, s.kind) || s.usage.Grouped(a.groups())
	})
}

// proposals returns the groups for scripts, and the scripts that have none.
func (a *Advisor) proposals(scripts []script) (lines []string, without []script) {
	for _, s := range scripts {
		if line := a.proposal(s); line == "" {
			without = append(without, s)
		} else {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines), without
}

// allProposals keeps its result, because each INFO counts the lines. The caller must not change them.
func (a *Advisor) allProposals() []string {
	now := proposed{scripts: a.scripts.Load(), groups: a.groups()}
	if last := a.proposed.Load(); last != nil && last.scripts == now.scripts && last.groups == now.groups {
		return last.lines
	}
	now.lines, _ = a.proposals(a.open(declared, undeclared, costly, crossing))
	a.proposed.Store(&now)
	return now.lines
}

// remedy says what scripts need. It ends with the commands to run, if there are any.
func (a *Advisor) remedy(scripts []script) string {
	lines, without := a.proposals(scripts)
	var sentences []string
	if len(without) > 0 {
		sentences = append(sentences, fmt.Sprintf("No group is proposed for %s; such a script %s.", describe(without), keygroup.NoProposal))
	}
	if len(lines) > 0 {
		for i, line := range lines {
			lines[i] = keygroup.Typed(line)
		}
		sentences = append(sentences, keygroup.Irreversible, "Run KEYGROUP ADD "+strings.Join(lines, " and KEYGROUP ADD "))
	}
	return strings.Join(sentences, " ")
}

// describe names the first scripts. It omits their keys, because a user who may run INFO need not have access to them.
func describe(scripts []script) string {
	return describeWith(scripts, func(script) string { return "" })
}

// describeWithKeys is describe for an error reply.
func describeWithKeys(scripts []script) string {
	return describeWith(scripts, func(s script) string {
		if s.key == "" {
			return " (the whole keyspace)"
		}
		return fmt.Sprintf(" (key %q)", s.key)
	})
}

func describeWith(scripts []script, detail func(script) string) string {
	var names []string
	for _, s := range scripts[:min(len(scripts), maxNamedScripts)] {
		names = append(names, fmt.Sprintf("script %.64s%s", s.name, detail(s)))
	}
	if more := len(scripts) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// dismiss ends the guard before a second shard, and the warning of costly scripts until one runs again.
func (a *Advisor) dismiss() {
	a.dismissed.Store(true)
	for done := false; !done; {
		old := a.scripts.Load()
		done = a.scripts.CompareAndSwap(old, new(slices.DeleteFunc(slices.Clone(*old), func(s script) bool { return s.kind == costly })))
	}
}
