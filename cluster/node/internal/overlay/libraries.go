package overlay

import (
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/resp/lua"
)

// installLibraries returns the entries that are now in effect. It deletes first, because a function may move between libraries.
func installLibraries(engine *lua.Engine, libraries []shared.Entry) (installed []shared.Entry, err error) {
	for _, e := range libraries {
		engine.Delete(string(e.Name))
	}
	for _, e := range libraries {
		if !e.Deleted {
			if _, refusal := engine.Load([]byte(e.Value), true); refusal != "" {
				err = errors.Join(err, fmt.Errorf("cannot load the library %s: %w", e.Name, refusal))
				continue
			}
		}
		installed = append(installed, e)
	}
	return installed, err
}

// differs reports whether an engine lacks the effect of an entry.
func differs(engine *lua.Engine, e shared.Entry) bool {
	if l := engine.Libraries().Library(string(e.Name)); l != nil {
		return l.Code != string(e.Value)
	}
	return !e.Deleted
}

// applyLibraries leaves a released library in place, as part of the data set.
func (o *Overlay) applyLibraries(s shared.State) (err error) {
	l := &o.libraries
	l.Lock()
	changed, released := l.applied.diff(s.Of(shared.Library))
	for _, name := range released {
		delete(l.applied, name)
	}
	l.Unlock()
	if len(changed) == 0 {
		return nil
	}
	o.node.Exclusive(func() {
		l.Lock()
		defer l.Unlock()
		changed, err = installLibraries(o.node.Scripts, changed)
		for _, e := range changed {
			l.applied[e.Name] = e
		}
	})
	return err
}

// RestoreLibraries applies the shared libraries again, after a data set has brought its own. Any goroutine.
func (o *Overlay) RestoreLibraries() error {
	l := &o.libraries
	l.Lock()
	defer l.Unlock()
	var lost []shared.Entry
	for _, e := range l.applied {
		if differs(o.node.Scripts, e) {
			lost = append(lost, e)
		}
	}
	_, err := installLibraries(o.node.Scripts, lost)
	return err
}
