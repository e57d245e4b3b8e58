package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

func (c Command) slot(key command.KeyRef) slot.Slot { return dispatch.SlotOf(c.groups, c.Argv, key) }

// SameSlots reports whether the keys of r have the same slots under g as under r.Groups.
func (r *Request) SameSlots(g *slot.Groups) bool {
	return g == r.Groups || !slices.ContainsFunc(r.Commands, func(c Command) bool {
		return slices.ContainsFunc(keysOf(c), func(k command.KeyRef) bool { return g.Of(c.Argv[k.Index]) != r.Groups.Of(c.Argv[k.Index]) })
	})
}

// groupAdvice names the group that would let a script use an undeclared key.
func (cp *copies) groupAdvice(key []byte) resp.Error {
	for _, o := range cp.operands[:min(len(cp.operands), 4)] { // the first may be an empty string or a number
		if advice := keygroup.Advice(cp.request.Groups, o.key, key); advice != "" {
			return resp.Error("." + advice)
		}
	}
	return ""
}

// scriptAdvice names the group that would let a script run in place.
func (cp *copies) scriptAdvice() resp.Error {
	if _, line := cp.request.ScriptGroup(); line != "" {
		return resp.Error("." + keygroup.AdviceToAdd(line))
	}
	return ""
}

// ScriptGroup returns the first script across slots in r, and the line of a group that would let it run in place. The line is empty
// if there is none.
func (r *Request) ScriptGroup() (script Command, line string) {
	for _, c := range r.Commands {
		c.groups = r.Groups
		if refs := keysOf(c); c.runsScript() && c.spans(refs) {
			var keys [][]byte
			for _, ref := range refs {
				keys = append(keys, c.Argv[ref.Index])
			}
			return c, keygroup.ForKeys(r.Groups, keys)
		}
	}
	return Command{}, ""
}
