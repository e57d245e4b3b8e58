package plan

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// transaction plans EXEC. PUBLISH, a script without keys and the simplest other commands without keys run in the slot of the first
// key. The rest use no data, and run on the entry node once the unit has taken effect.
func (b *builder) transaction(r *Request) resp.Error {
	var anchor slot.Slot
	if i := slices.IndexFunc(r.Commands, func(c Command) bool { return len(keysOf(c)) > 0 }); i >= 0 {
		anchor = r.Commands[i].slot(keysOf(r.Commands[i])[0])
	} else if len(r.Watched) > 0 {
		anchor = r.Watched[0]
	} else if r.Conditional != nil {
		anchor = r.Groups.Of(r.Conditional.Argv[2])
	}
	if r.Conditional != nil || slices.ContainsFunc(r.Commands, Command.dependent) {
		return b.dependentTransaction(anchor)
	}
	b.reserve(len(r.Commands))
	merges := make([]merge, len(r.Commands))
	for i := range merges {
		var refusal resp.Error
		merges[i], refusal = b.queued(i, anchor)
		if refusal != "" {
			return refusal
		}
	}
	b.plan.Reply = array(merges)
	return ""
}

// queued adds the calls of the request's command i, which must not be dependent.
func (b *builder) queued(i int, anchor slot.Slot) (merge, resp.Error) {
	r := b.request
	c := r.Commands[i]
	switch keys := keysOf(c); {
	case !dispatch.Executable(c.Cmd):
		if why := whyNotOnEntry(c.Cmd); why != "" {
			return nil, resp.Errorf("%s. '%s' cannot be in a transaction across slots, because %s", resp.ErrCrossSlot, c.Cmd.LowerName(), why)
		}
		return func([][]byte) []byte { return r.RunOnEntry(i) }, ""
	case len(keys) == 0:
		return pick(b.run(c, anchor, c.Argv)), ""
	case c.spans(keys):
		return b.split(c, keys), ""
	default:
		return pick(b.run(c, c.slot(keys[0]), c.Argv)), ""
	}
}

// array returns the reply of EXEC.
func array(merges []merge) merge {
	return func(replies [][]byte) []byte {
		out := slices.Grow(header('*', len(merges)), len(replyOK)*len(merges))
		for _, merge := range merges {
			reply := merge(replies)
			if reply == nil {
				return nil
			}
			out = append(out, reply...)
		}
		return out
	}
}

// whyNotOnEntry returns why the entry node cannot run a command after the unit, or "".
func whyNotOnEntry(cmd *command.Command) string {
	switch {
	case cmd.Flags&command.HandsOver != 0:
		return "it moves keys to another server"
	case !cmd.Dist.Has(dist.Sharded) && cmd.Flags&command.Write == 0:
		return ""
	case cmd.Dist.Place == dist.WrittenShards:
		return "it would not cover the transaction's own writes. Send it after EXEC"
	case cmd.Group == command.Scripting:
		return "it concerns the scripts of all shards. Send it before MULTI"
	}
	return "it covers all shards"
}
