package config

import (
	"fmt"
	"reflect"
	"slices"
)

// Watch calls apply after each CONFIG SET that changes the result of read. The directives that a component
// reacts to are therefore the ones that read uses. read must depend only on its argument and return plain data.
//
// Watchers run in the order of registration, after the new values are published. Register them before the node starts.
func Watch[T any](c *Config, read func(*Values) T, apply func(T)) {
	WatchTransition(c, read, func(_, now *Values) error { apply(read(now)); return nil })
}

// WatchErr is Watch for a component that can refuse a value. An error fails the whole CONFIG SET: the previous
// values are published again and passed to the watchers that have run, including this one.
func WatchErr[T any](c *Config, read func(*Values) T, apply func(T) error) {
	WatchTransition(c, read, func(_, now *Values) error { return apply(read(now)) })
}

// WatchTransition is WatchErr for an action that needs the whole configuration, before and after the change.
// A rollback calls run with the arguments swapped.
func WatchTransition[T any](c *Config, read func(*Values) T, run func(old, now *Values) error) {
	differs := func(a, b *Values) bool { return !reflect.DeepEqual(read(a), read(b)) }
	c.hooks = append(c.hooks, &hook{differs: differs, run: run})
}

// hook is a registered watcher.
type hook struct {
	differs func(a, b *Values) bool // whether the component would see a difference
	run     func(old, now *Values) error
}

// assignment is one argument pair of CONFIG SET, with the values before and after it.
type assignment struct {
	directive     *directive
	before, after *Values
}

// refreshes reports whether a names a file that h reads. The file may have changed although its name has not.
func (a assignment) refreshes(h *hook) bool {
	if a.directive.flags&volatile == 0 {
		return false
	}
	renamed := *a.after
	_ = a.directive.set(&renamed, []string{a.directive.get(a.after) + "~"}, setting{}) // any text is a valid file name
	return h.differs(a.after, &renamed)
}

// cause returns the index of the first assignment that h must react to, or -1 if there is none.
func (h *hook) cause(assignments []assignment) int {
	changed := h.differs(assignments[0].before, assignments[len(assignments)-1].after)
	return slices.IndexFunc(assignments, func(a assignment) bool {
		return changed && h.differs(a.before, a.after) || a.refreshes(h)
	})
}

// publishLocked makes the result of the assignments current and runs the affected hooks. If one fails, it
// rolls back and returns the directive that caused that hook to run. REQUIRES: c.mu.
func (c *Config) publishLocked(assignments []assignment) (failed string, err error) {
	if len(assignments) == 0 {
		return "", nil
	}
	old, now := assignments[0].before, assignments[len(assignments)-1].after
	c.now.Store(now)
	var ran []*hook
	for _, h := range c.hooks {
		cause := h.cause(assignments)
		if cause < 0 {
			continue
		}
		ran = append(ran, h)
		if err = h.run(old, now); err == nil {
			continue
		}
		c.now.Store(old)
		for _, back := range ran {
			if undo := back.run(now, old); undo != nil {
				err = fmt.Errorf("%w; the old value could not be restored: %w", err, undo)
			}
		}
		return assignments[cause].directive.name, err
	}
	return "", nil
}
