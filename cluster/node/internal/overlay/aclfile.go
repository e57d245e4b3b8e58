package overlay

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/resp/acl"
)

// ErrSharedUserEdited means that LoadUsers has applied an ACL file, except for its changes to shared users.
var ErrSharedUserEdited = errors.New("the ACL file cannot change or remove a shared user")

// userLines returns the line of each user in a valid ACL file.
func userLines(text string) map[string]string {
	lines := map[string]string{}
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		line = strings.Trim(line, " \t")
		if rest, ok := strings.CutPrefix(line, "user "); ok {
			name, _, _ := strings.Cut(rest, " ")
			lines[name] = line
		}
	}
	return lines
}

// StartedWithUsers records the ACL file that the node has loaded at startup.
func (o *Overlay) StartedWithUsers(text string) {
	o.users.Lock()
	defer o.users.Unlock()
	o.users.lines = userLines(text)
}

// SavedUsers records that the node has written its users to the ACL file. Any goroutine.
func (o *Overlay) SavedUsers(text string) {
	u := &o.users
	u.Lock()
	defer u.Unlock()
	u.local, u.lines, u.ignored = rulesOf(o.node.Users), userLines(text), nil
}

// LoadUsers is acl.List.Load for the node's ACL file, except that it leaves the shared users as they are. text is the file's contents,
// and effective is text with the password of requirepass. The changes are in effect even if the error is ErrSharedUserEdited.
func (o *Overlay) LoadUsers(file, text, effective string) ([]acl.Change, error) {
	parsed := o.scratchUsers()
	if _, err := parsed.Load(file, effective); err != nil {
		return nil, err
	}
	u := &o.users
	u.Lock()
	defer u.Unlock()
	local, lines, merged := rulesOf(parsed), userLines(text), userLines(effective)
	for _, e := range oldDeletions(u.state, local) {
		u.applied[e.Name] = e
	}
	ignored := map[string]string{}
	for _, e := range u.applied {
		name := string(e.Name)
		delete(merged, name)
		if rules := o.rulesHere(name); rules != "" { // not the entry, which would undo a revocation that found no quorum
			merged[name] = "user " + name + " " + rules
		}
		before, pending := u.ignored[name]
		if !pending {
			before = u.lines[name]
		}
		if lines[name] != before && shared.Text(local[name]) != e.Value {
			ignored[name] = before
		}
	}
	changes, err := o.node.Users.Load(file, strings.Join(slices.Collect(maps.Values(merged)), "\n"))
	if err != nil {
		return nil, err
	}
	u.local, u.lines, u.ignored = local, lines, ignored
	if len(ignored) > 0 {
		err = fmt.Errorf("%w (%s); the other users were loaded. Use ACL SETUSER or ACL DELUSER, or SHAREDSTATE RELEASE USER",
			ErrSharedUserEdited, strings.Join(slices.Sorted(maps.Keys(ignored)), ", "))
	}
	return changes, err
}

// IgnoresACLFile reports whether the ACL file has an edit of a shared user that is not in effect. Any goroutine.
func (o *Overlay) IgnoresACLFile() bool {
	o.users.Lock()
	defer o.users.Unlock()
	return len(o.users.ignored) > 0
}
