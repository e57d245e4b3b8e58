package acl

import "strings"

// Permissions returns the rules of u without its flags and passwords, in the form that List.Detached reads.
func (u *User) Permissions() string {
	bare := User{selectors: u.selectors}
	return strings.Join(strings.Split(bare.Text(), " ")[len(bare.Flags()):], " ")
}

// Detached returns an account that is not in the list, so it never changes and no client can log in to it. If the permissions
// are invalid on this node, the account has none.
func (l *List) Detached(name, permissions string) *Account {
	l.mu.RLock()
	defer l.mu.RUnlock()
	u := newUser(name, false)
	if rules, err := merge(strings.Split(permissions, " ")); err != nil || (editor{u, l.catalog, false}).apply(rules) != nil {
		u = newUser(name, false)
	}
	a := &Account{Name: name}
	a.user.Store(u.finish())
	return a
}
