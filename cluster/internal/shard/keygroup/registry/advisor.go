package registry

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup"
	"github.com/sextantdb/sextant/store/slot"
)

// maxAccesses bounds the remembered accesses of each kind, declared and undeclared, and the groups of NoteCostly.
const maxAccesses = 32

// access has the prefixes of two keys in different slots that one script has used.
type access struct {
	first, other []byte
	declared     bool
}

// Advisor implements dispatch.ScriptAdvisor.
type Advisor struct {
	groups    func() *slot.Groups
	seen      atomic.Pointer[[]access] // copied on write
	dismissed atomic.Bool
	costly    atomic.Pointer[[]string] // see NoteCostly; copied on write
}

// Observe implements dispatch.ScriptAdvisor.
func (a *Advisor) Observe(first, other []byte, declared bool) {
	old, alike := a.seen.Load(), 0
	for _, s := range *old {
		if s.declared == declared {
			alike++
			if alike == maxAccesses || bytes.HasPrefix(first, s.first) && bytes.HasPrefix(other, s.other) {
				return
			}
		}
	}
	first, other = keygroup.Prefix(first), keygroup.Prefix(other)
	if len(first) > 0 && len(other) > 0 {
		a.seen.CompareAndSwap(old, new(append(slices.Clone(*old), access{bytes.Clone(first), bytes.Clone(other), declared})))
	}
}

// Advise implements dispatch.ScriptAdvisor.
func (a *Advisor) Advise(first, other []byte) string {
	return keygroup.Advice(a.groups(), first, other)
}

// NoteCostly records the group for a script that copies large values, and reports whether it is new.
func (a *Advisor) NoteCostly(line string) bool {
	old, lines := a.costly.Load(), a.costlyGroups()
	return !slices.Contains(lines, line) && len(lines) < maxAccesses && a.costly.CompareAndSwap(old, new(append(lines, line)))
}

// costlyGroups returns the groups of NoteCostly, except those whose keys have been grouped since.
func (a *Advisor) costlyGroups() []string {
	return slices.DeleteFunc(slices.Clone(*a.costly.Load()), func(line string) bool {
		return !slices.ContainsFunc(strings.Fields(line)[1:], func(prefix string) bool { return !a.uses([]byte(prefix)) })
	})
}

// uses reports whether some group has or refines a prefix.
func (a *Advisor) uses(prefix []byte) bool {
	text, _ := a.groups().MarshalText()
	return bytes.Contains(text, append([]byte(" "), prefix...))
}

// proposals returns the groups that would keep the observed scripts in one slot. With onlyRequired, it leaves out the scripts that
// declare all their keys.
func (a *Advisor) proposals(onlyRequired bool) []string {
	wanted := a.groups()
	for _, s := range *a.seen.Load() {
		if !onlyRequired || !s.declared {
			wanted, _, _ = keygroup.Join(wanted, s.first, s.other)
		}
	}
	return keygroup.Missing(a.groups(), wanted)
}

// forgetGrouped drops the accesses under a prefix that some group uses or refines. Scripts that still span slots are observed again.
func (a *Advisor) forgetGrouped() {
	a.seen.Store(new(slices.DeleteFunc(slices.Clone(*a.seen.Load()), func(s access) bool { return a.uses(s.first) && a.uses(s.other) })))
}
