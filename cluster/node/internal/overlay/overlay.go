// Package overlay lays the cluster's shared state over a node's local users, function libraries and settings, and evaluates the
// commands that change that state. It does not know how the state is replicated.
//
// An entry is applied at startup and when it changes. A change on the ordinary port therefore lasts until the next of these.
package overlay

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/store/feature"
)

const requirePass = "requirepass"

// Node is what an Overlay changes. All fields are required.
type Node struct {
	Table   *command.Table
	Users   *acl.List
	Enforce func(acl.Change)
	Scripts *lua.Engine
	// NewScripts returns an empty engine.
	NewScripts func() *lua.Engine
	// Exclusive runs f with all stripes held.
	Exclusive func(f func())
	Loading   func() bool
	// Level returns the cluster's feature level.
	Level func() feature.Level
}

// entries are the entries of one kind that are in effect, by name.
type entries map[shared.Text]shared.Entry

// diff returns the entries that are new or changed, and the names that the state no longer has.
func (applied entries) diff(want []shared.Entry) (changed []shared.Entry, released []shared.Text) {
	wanted := make(map[shared.Text]bool, len(want))
	for _, e := range want {
		wanted[e.Name] = true
		if applied[e.Name] != e {
			changed = append(changed, e)
		}
	}
	for name := range applied {
		if !wanted[name] {
			released = append(released, name)
		}
	}
	slices.Sort(released)
	return changed, released
}

// Overlay applies shared state to one node. Apply, Forget and Edit must be called by one goroutine at a time.
type Overlay struct {
	cfg      *config.Config
	local    *config.Config // as the node was configured; immutable
	node     Node           // immutable after Attach
	settings entries        // owned by the caller of Apply

	// Both locks are taken after the stripes.
	users struct {
		sync.Mutex
		applied entries
		state   shared.State      // of the last Apply
		local   map[string]string // the rules of the users in the configuration or the ACL file
	}
	libraries struct {
		sync.Mutex
		applied entries
	}
}

// New applies the settings of a saved state, before the node is built from cfg. Apply reports those that fail.
func New(cfg *config.Config, saved shared.State) *Overlay {
	o := &Overlay{cfg: cfg, local: cfg.Scratch()}
	o.Forget()
	_, _ = o.applySettings(saved, false)
	return o
}

// Attach completes the Overlay. REQUIRES: n.Users has the local users.
func (o *Overlay) Attach(n Node) {
	o.node, o.users.local = n, rulesOf(n.Users)
}

// Forget makes the applied entries local changes.
func (o *Overlay) Forget() {
	o.settings = entries{}
	o.users.Lock()
	o.users.applied, o.users.state = entries{}, shared.State{}
	o.users.Unlock()
	o.libraries.Lock()
	o.libraries.applied = entries{}
	o.libraries.Unlock()
}

// Apply puts the changed entries into effect. It continues after an entry has failed, and tries that again in the next call.
func (o *Overlay) Apply(s shared.State) error {
	passwordSet, err := o.applySettings(s, o.node.Loading())
	return errors.Join(err, o.applyUsers(s, passwordSet), o.applyLibraries(s))
}

func (o *Overlay) applySettings(s shared.State, loading bool) (passwordSet bool, err error) {
	set := func(name shared.Text, value string) bool {
		if refusal := o.cfg.Set([]admin.Param{{Name: string(name), Value: value}}, loading, false); refusal != "" {
			err = errors.Join(err, fmt.Errorf("cannot apply the setting %s: %w", name, refusal))
			return false
		}
		passwordSet = passwordSet || name == requirePass
		return true
	}
	changed, released := o.settings.diff(s.Of(shared.Setting))
	for _, e := range changed {
		if _, ok := o.cfg.Shared(string(e.Name)); !ok {
			err = errors.Join(err, fmt.Errorf("%q is not a shared setting in this release", e.Name))
		} else if set(e.Name, string(e.Value)) {
			o.settings[e.Name] = e
		}
	}
	for _, name := range released {
		if set(name, o.local.Value(string(name))) {
			delete(o.settings, name)
		}
	}
	return passwordSet, err
}
