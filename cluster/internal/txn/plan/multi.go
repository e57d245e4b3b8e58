package plan

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// transaction plans EXEC. PUBLISH, a script without keys and the simplest other commands without keys run in the slot of the first
// key. The rest use no data, and run on the entry node once the unit has taken effect.
func (b *builder) transaction(r *Request) resp.Error {
	var anchor slot.Slot
	if i := slices.IndexFunc(r.Commands, func(c Command) bool { return len(keysOf(c)) > 0 }); i >= 0 {
		anchor = r.Commands[i].slot(keysOf(r.Commands[i])[0])
	} else if len(r.Watched) > 0 {
		anchor = r.Watched[0]
	}
	merges := make([]merge, len(r.Commands))
	for i, c := range r.Commands {
		keys, at := keysOf(c), anchor
		if len(keys) > 0 {
			at = c.slot(keys[0])
		}
		switch {
		case !dispatch.Executable(c.Cmd):
			if why := whyNotOnEntry(c.Cmd); why != "" {
				return resp.Errorf("%s. '%s' cannot be in a transaction across slots, because %s", resp.ErrCrossSlot, c.Cmd.LowerName(), why)
			}
			merges[i] = func([][]byte) []byte { return r.RunOnEntry(i) }
		case r.BelowLevel2 && needsLevel2(c, keys):
			return errBelowLevel2
		case !slices.ContainsFunc(keys, func(k command.KeyRef) bool { return c.slot(k) != at }):
			merges[i] = pick(b.run(c, at, c.Argv))
		case c.runsScript():
			return errScript
		default:
			if merges[i] = b.split(c, keys); merges[i] == nil {
				return errInseparable
			}
		}
	}
	b.plan.Reply = func(replies [][]byte) []byte {
		out := header('*', len(merges))
		for _, merge := range merges {
			reply := merge(replies)
			if reply == nil {
				return nil
			}
			out = append(out, reply...)
		}
		return out
	}
	return ""
}

// needsLevel2 reports whether a replica of an earlier release could not run a write that it finds in an intent after a failover.
func needsLevel2(c Command, keys []command.KeyRef) bool {
	if c.Cmd.Name == "XREADGROUP" && len(keys) > 0 {
		return streamOptionsOf(c, keys).limited()
	}
	if c.Cmd.Group == command.JSON && c.writes() {
		return slices.ContainsFunc(c.Argv[2:], isExtendedPath)
	}
	return c.Cmd.Since == "8.10.0" && c.writes()
}

func isExtendedPath(arg []byte) bool {
	var path value.JSONPath
	return path.Compile(arg) == nil && path.Extended && !path.Computed()
}

// whyNotOnEntry returns why the entry node cannot run a command after the unit, or "".
func whyNotOnEntry(cmd *command.Command) string {
	switch {
	case cmd.Name == "HELP":
		return ""
	case cmd.Flags&command.HandsOver != 0:
		return "it moves keys to another server"
	case cmd.Categories()&command.CatKeyspace != 0, cmd.Flags&command.Write != 0, cmd.Name == "DEBUG":
		return "it covers all shards"
	case cmd.Name == "WAIT", cmd.Name == "WAITAOF":
		return "it would not cover the transaction's own writes. Send it after EXEC"
	case cmd.Group == command.Scripting:
		return "it concerns the scripts of all shards. Send it before MULTI"
	}
	return ""
}
