package search

import (
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// This file checks the permissions that depend on the prefixes of an index, which the dispatcher does not know.

// caller is a user and the command that the user has sent. On a shard, that is the client's command and not FT._SHARD.
type caller struct {
	user *acl.User // nil if the caller has all permissions
	cmd  *command.Command
	argv [][]byte
	in   command.Selection
}

func (u *caller) permits(prefixes []string, access acl.Access) bool {
	return u.user == nil || u.cmd.MayUsePrefixes(u.in, u.user, u.argv, prefixes, access)
}

// deny notes why the call is about to fail. finish logs one denial, however many attempts have met it.
func (c *call) deny(u *caller, reason acl.Reason, object string) {
	c.denial.Store(&command.Denial{User: u.user.Name, Cmd: u.cmd, Argv: u.argv, Reason: reason, Object: object})
}

// checkPrefixes denies the call unless u may access all keys with the prefixes. The error names the first prefix that u lacks.
func (c *call) checkPrefixes(u *caller, prefixes []string, access acl.Access) error {
	if u.permits(prefixes, access) {
		return nil
	}
	// One selector must cover all prefixes, so each is tested together with the earlier ones.
	prefix := prefixes[sort.Search(len(prefixes)-1, func(i int) bool { return !u.permits(prefixes[:i+1], access) })]
	c.deny(u, acl.DeniedKey, prefix)
	needed := "read"
	if access&acl.Write != 0 {
		needed = "read and write"
	}
	if prefix == "" {
		return resp.Errorf("%s: the command needs %s access to all keys", resp.ErrNoPermKey, needed)
	}
	return resp.Errorf("%s: the command needs %s access to all keys with the prefix '%.256s'", resp.ErrNoPermKey, needed, prefix)
}

// require is checkPrefixes for the call's own user.
func (c *call) require(prefixes []string, access acl.Access) error {
	return c.checkPrefixes(&c.caller, prefixes, access)
}
