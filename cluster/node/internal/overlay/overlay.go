// Package overlay lays the cluster's shared state over a node's local users, function libraries and settings, and evaluates the
// commands that change that state. It does not know how the state is replicated.
//
// An entry is applied at startup and when it changes. A change on the client port lasts only until the next of these, so one that
// concerns a shared user or credential must also be written to the state; see SharedPart.
package overlay

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/membership/shared"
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
		state   shared.State        // of the last Apply
		local   map[string]string   // the rules of the users in the configuration or the ACL file
		lines   map[string]string   // each user's line in the ACL file, as last loaded or saved
		ignored map[string]string   // for each shared user whose edited line was not applied, the line before the edit
		removed map[string][]string // for each shared user, the last passwords that shared changes have removed from this node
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
	o.node, o.users.local, o.users.removed = n, rulesOf(n.Users), map[string][]string{}
}

// Forget makes the applied entries local changes.
func (o *Overlay) Forget() {
	o.settings = entries{}
	o.users.Lock()
	o.users.applied, o.users.state, o.users.ignored = entries{}, shared.State{}, nil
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
	changed, released := o.settings.diff(s.Of(shared.Setting))
	var updates []settingUpdate
	for _, e := range changed {
		if _, ok := o.cfg.Shared(string(e.Name)); ok {
			updates = append(updates, settingUpdate{admin.Param{Name: string(e.Name), Value: string(e.Value)}, &e})
		} else {
			err = errors.Join(err, fmt.Errorf("%q is not a shared setting in this release", e.Name))
		}
	}
	for _, name := range released {
		updates = append(updates, settingUpdate{Param: admin.Param{Name: string(name), Value: o.local.Value(string(name))}})
	}
	var eviction []settingUpdate
	for _, u := range updates {
		if slices.Contains(config.EvictionDirectives, u.Name) {
			eviction = append(eviction, u)
			continue
		}
		refusal := o.applyTogether(loading, u)
		passwordSet = passwordSet || refusal == nil && u.Name == requirePass
		err = errors.Join(err, refusal)
	}
	return passwordSet, errors.Join(err, o.applyTogether(loading, eviction...))
}

// settingUpdate gives a directive the value of a shared entry or, if entry is nil, its local value.
type settingUpdate struct {
	admin.Param
	entry *shared.Entry
}

// applyTogether makes all updates in one step, or none.
func (o *Overlay) applyTogether(loading bool, updates ...settingUpdate) error {
	var params []admin.Param
	var names []string
	for _, u := range updates {
		params, names = append(params, u.Param), append(names, u.Name)
	}
	if refusal := config.SetShared(o.cfg, params, loading); refusal != "" {
		return fmt.Errorf("cannot apply the setting %s: %w", strings.Join(names, ", "), refusal)
	}
	for _, u := range updates {
		if u.entry == nil {
			delete(o.settings, shared.Text(u.Name))
		} else {
			o.settings[u.entry.Name] = *u.entry
		}
	}
	return nil
}
