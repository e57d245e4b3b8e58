package overlay

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Operators send the same ACL SETUSER to every node. The first node changes a shared user everywhere, so the others must accept the
// removal of a password that is already gone. They accept it only for a password that they have had: a mistyped one must still fail,
// or the operator would believe that the real one is revoked.

// maxRemovedPasswords is how many removed passwords a node remembers for each shared user.
const maxRemovedPasswords = 16

// passwordsIn returns the "#hash" rules among the rules of a user.
func passwordsIn(rules string) []string {
	return slices.DeleteFunc(strings.Split(rules, " "), func(rule string) bool { return !strings.HasPrefix(rule, "#") })
}

// passwordRule returns the "#hash" form of the password that a rule adds or removes, or "" for another rule.
func passwordRule(rule string) (password string, removes bool) {
	if rule == "" {
		return "", false
	}
	switch rule[0] {
	case '>', '<':
		return fmt.Sprintf("#%x", sha256.Sum256([]byte(rule[1:]))), rule[0] == '<'
	case '#', '!':
		return "#" + rule[1:], rule[0] == '!'
	}
	return "", false
}

// recordRemovedPasswordsLocked remembers the passwords that a user is about to lose to new rules. REQUIRES: o.users.
func (o *Overlay) recordRemovedPasswordsLocked(name, newRules string) {
	removed, kept := o.users.removed[name], passwordsIn(newRules)
	for _, password := range passwordsIn(o.rulesHere(name)) {
		if !slices.Contains(kept, password) {
			removed = append(removed, strings.Clone(password))
		}
	}
	o.users.removed[name] = removed[max(0, len(removed)-maxRemovedPasswords):]
}

// recentPasswords returns the passwords that a user has on this node, and those that shared changes have recently removed.
func (o *Overlay) recentPasswords(name string) []string {
	o.users.Lock()
	defer o.users.Unlock()
	return slices.Concat(passwordsIn(o.rulesHere(name)), o.users.removed[name])
}

// withoutRepeatedRemovals returns the arguments of an ACL SETUSER without the rules that remove a recent password which the user, who has
// the given rules, no longer has.
func (c Call) withoutRepeatedRemovals(rules string) [][]byte {
	argv, present := slices.Clone(c.Argv[:3]), passwordsIn(rules)
	for _, rule := range c.Argv[3:] {
		password, removes := passwordRule(string(rule))
		if removes && !slices.Contains(present, password) && slices.Contains(c.recentPasswords, password) {
			continue
		}
		if !removes {
			present = append(present, password)
		}
		argv = append(argv, rule)
	}
	return argv
}
