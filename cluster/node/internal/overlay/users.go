package overlay

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp/acl"
)

func rulesOf(list *acl.List) map[string]string {
	rules := map[string]string{}
	for _, u := range list.Users() {
		rules[u.Name] = u.Text()
	}
	return rules
}

// defineUser replaces all rules of a user.
func defineUser(list *acl.List, name, rules string) (acl.Change, error) {
	return list.SetUser(name, strings.Split("reset "+rules, " "))
}

// scratchUsers returns a list that parses rules as the node's does.
func (o *Overlay) scratchUsers() *acl.List {
	list := acl.NewList()
	list.SetCatalog(o.node.Table.Catalog())
	list.SetOpen(o.cfg.Now().ACLPubsubDefault == config.ACLAllChannels)
	return list
}

// oldDeletions returns the tombstones for local users that s has only as digests.
func oldDeletions(s shared.State, local map[string]string) (tombstones []shared.Entry) {
	for _, name := range slices.Sorted(maps.Keys(local)) {
		if e, _ := s.Get(shared.User, name); e.Deleted && e.Version == 0 {
			tombstones = append(tombstones, e)
		}
	}
	return tombstones
}

// applyUsers also restores the shared default user if requirepass has just replaced its passwords.
func (o *Overlay) applyUsers(s shared.State, passwordSet bool) (err error) {
	u := &o.users
	u.Lock()
	defer u.Unlock()
	set := func(name, rules string, exists bool) bool {
		if !exists {
			delete(u.removed, name)
			if change, ok := o.node.Users.Delete(name); ok {
				o.node.Enforce(change)
			}
			return true
		}
		o.recordRemovedPasswordsLocked(name, rules)
		change, invalid := defineUser(o.node.Users, name, rules)
		if invalid != nil { // the previous rules may allow what the cluster has revoked
			err = errors.Join(err, fmt.Errorf("the user %q is disabled because its rules cannot be applied: %w", name, invalid))
			change, _ = defineUser(o.node.Users, name, "off")
		}
		o.node.Enforce(change)
		return invalid == nil
	}
	u.state = s
	changed, released := u.applied.diff(slices.Concat(s.Of(shared.User), oldDeletions(s, u.local)))
	if e, ok := s.Get(shared.User, acl.DefaultName); ok && passwordSet {
		changed = append(changed, e)
	}
	for _, e := range changed {
		if !set(string(e.Name), string(e.Value), !e.Deleted) {
			e = shared.Entry{Key: e.Key, Value: "off"} // differs from the state, so it is tried again
		}
		u.applied[e.Name] = e
		delete(u.ignored, string(e.Name))
	}
	for _, name := range released {
		rules, exists := u.local[string(name)]
		set(string(name), rules, exists)
		delete(u.applied, name)
		delete(u.ignored, string(name))
	}
	return err
}

// MayRecover reports whether the node's own configuration defines a user, and the user may restore a lost quorum.
func (o *Overlay) MayRecover(user *acl.User) bool {
	o.users.Lock()
	_, local := o.users.local[user.Name]
	o.users.Unlock()
	return local && o.MayRun(user, "CLUSTER", "FAILOVER", "TAKEOVER")
}

// SharesDefaultUser reports whether the shared state defines the default user, as it does after a shared change of requirepass.
func (o *Overlay) SharesDefaultUser() bool {
	o.users.Lock()
	defer o.users.Unlock()
	_, defined := o.users.applied[acl.DefaultName]
	return defined
}
