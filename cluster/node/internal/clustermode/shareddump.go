package clustermode

import (
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// This file has SHAREDSTATE DUMP and LOAD, with which the tools back up and restore the shared users and settings.

// permits fails the call unless its user may also run an equivalent command, so that rules such as "+@all -acl" stay effective.
func (s *sharedState) permits(c *command.Ctx, equivalent ...string) bool {
	if account := c.Sess.Account(); account != nil && !s.overlay.MayRun(account.User(), equivalent...) {
		c.Fail(resp.Errorf("NOPERM This command also needs the permission to run '%s'", strings.Join(equivalent[:2], "|")))
		return false
	}
	return true
}

func (s *sharedState) dump(c *command.Ctx) {
	if !s.permits(c, "acl", "list") || !s.permits(c, "config", "get", "*") {
		return
	}
	words := s.overlay.Dump(s.status().State)
	c.Out.Array(len(words))
	for _, word := range words {
		c.Out.BulkString(word)
	}
}

func (s *sharedState) load(c *command.Ctx) {
	var words []string
	for _, word := range c.Redact(3, len(c.Argv)) {
		words = append(words, string(word))
	}
	apply := command.Is(c.Argv[2], "APPLY")
	if !apply && !command.Is(c.Argv[2], "CHECK") {
		c.Fail(resp.ErrSyntax)
		return
	}
	if !s.permits(c, "acl", "setuser", "name") || !s.permits(c, "acl", "deluser", "name") || !s.permits(c, "config", "set", "name", "value") {
		return
	}
	s.changeAndReply(c, func(d *shared.Draft) []byte {
		err := s.overlay.Load(d.Edit(), words) // on a copy first, so that an invalid item changes nothing
		if err == "" && apply {
			err = s.overlay.Load(d, words)
		}
		reply := resp.NewWriter(nil, 2)
		if err != "" {
			reply.Error(err)
		} else {
			reply.OK()
		}
		return reply.Bytes()
	})
}
