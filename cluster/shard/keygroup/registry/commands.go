package registry

import (
	"errors"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

// Commands returns KEYGROUP. s is nil outside cluster mode.
func Commands(s *Service) []command.Command {
	const reports, changes = command.NoScript | command.Loading | command.Stale, command.Admin | command.NoScript | command.NoMulti | command.Stale
	const scan = "O(n) for n keys, in the background"
	sub := func(name string, arity int, flags command.Flags, spec dist.Spec, args, reply, summary, complexity string, run func(*command.Ctx)) command.Command {
		if s == nil {
			run = func(c *command.Ctx) { c.Fail(resp.ErrClusterDisabled) }
		}
		return command.Command{
			Name: name, Since: "7.2.0", Group: command.Server, Arity: arity, Flags: flags, Dist: spec, Args: args, Reply: reply,
			Doc: command.Doc{Summary: summary + " Only in Sextant.", Complexity: complexity}, Run: run,
		}
	}
	add := sub("ADD", -3, changes, dist.Spec{Place: dist.Entry}, "name [prefix]...", "OK", "Keeps the keys with some prefixes in one slot.", scan, s.add)
	add.Audit = command.Audit{Objects: []command.AuditObject{command.AuditNames}, Probe: []string{" "}}
	del := sub("DEL", 3, changes, dist.Spec{Place: dist.Entry}, "name", "OK", "Removes a key group.", scan, s.del)
	del.Audit = command.Shows(command.AuditNames)
	return []command.Command{{
		Name: "KEYGROUP", Since: "7.2.0", Group: command.Server, Arity: -2,
		Doc: command.Doc{Summary: "A container for commands about the key prefixes that share a slot.", Complexity: "Depends on subcommand."},
		Sub: []command.Command{
			{
				Name: "HELP", Since: "7.2.0", Group: command.Server, Arity: 2, Flags: command.Loading | command.Stale, Reply: "[simple...]",
				Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
				Run: func(c *command.Ctx) {
					c.Help("ADD <name> [<prefix> ...]", "    Keep the keys with these prefixes in one slot. Without prefixes, <name> is a preset.",
						"DEL <name>", "    Remove a group.",
						"LIST", "    Return the name and the prefixes of each group.",
						"PROPOSALS", "    Return the groups that this node's scripts and cross-shard writes need.",
						"DISMISS", "    Let this node give slots to a second shard although scripts would fail.")
				},
			},
			add,
			del,
			sub("LIST", 2, reports, dist.Spec{Place: dist.Entry, Traits: dist.Reports}, "", "[bulk...]", "Lists the key groups.", "O(1)",
				func(c *command.Ctx) { writeLines(c.Out, s.known().Groups.Lines()) }),
			sub("PROPOSALS", 2, reports|command.Admin, dist.Spec{Place: dist.NodePort, Traits: dist.Reports}, "", "[bulk...]", "Lists the key groups that this node's scripts and cross-shard writes need.", "O(1)",
				func(c *command.Ctx) { writeLines(c.Out, s.Advisor.allProposals()) }),
			sub("DISMISS", 2, changes, dist.Spec{Place: dist.NodePort}, "", "OK", "Allows a second shard without the proposed key groups.", "O(1)", func(c *command.Ctx) {
				s.Advisor.dismiss()
				c.Out.OK()
			}),
		},
	}}
}

func writeLines(out *resp.Writer, lines []string) {
	out.Array(len(lines))
	for _, line := range lines {
		out.BulkString(line)
	}
}

func (s *Service) add(c *command.Ctx) {
	var words []string
	for _, word := range c.Argv[2:] {
		words = append(words, string(word))
	}
	name, _, _ := strings.Cut(words[0], " ")
	s.changeAndReply(c, func(g *slot.Groups) (*slot.Groups, error) { return keygroup.AddTyped(g, words) }, name)
}

func (s *Service) del(c *command.Ctx) {
	name := string(c.Argv[2])
	s.changeAndReply(c, func(g *slot.Groups) (*slot.Groups, error) { return g.Without(name), nil }, "")
}

// changeAndReply first tries a change that moves no keys between shards, because that has fewer conditions.
func (s *Service) changeAndReply(c *command.Ctx, edit func(*slot.Groups) (*slot.Groups, error), moveTo string) {
	approve, ticket := s.deps.Approval(c), c.Park(command.Park{})
	s.deps.Spawn(func() {
		if refusal := approve(s.lifetime); refusal != "" {
			ticket.Finish(func(w *resp.Writer) { w.Error(refusal) })
			return
		}
		err := s.change(edit, "")
		if refusal, ok := errors.AsType[*keygroup.Refusal](err); ok && refusal.HasKeys && moveTo != "" {
			err = s.change(edit, moveTo)
		}
		ticket.Finish(func(w *resp.Writer) {
			if reply, ok := errors.AsType[resp.Error](err); ok {
				w.Error(reply)
			} else if refusal, ok := errors.AsType[*keygroup.Refusal](err); ok && refusal.Temporary || errors.Is(err, shared.ErrNoQuorum) {
				w.Error(resp.Errorf("TRYAGAIN The key groups were not changed: %v", err))
			} else if err != nil {
				w.Error(resp.Errorf("ERR The key groups were not changed: %v", err))
			} else {
				w.OK()
			}
		})
	})
}
