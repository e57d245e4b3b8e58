package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/store/slot"
)

func (c Command) slot(key command.KeyRef) slot.Slot { return dispatch.SlotOf(c.groups, c.Argv, key) }

// SameSlots reports whether the keys of r have the same slots under g as under r.Groups.
func (r *Request) SameSlots(g *slot.Groups) bool {
	if g == r.Groups {
		return true
	}
	moves := func(k extraKey) bool { return g.OfString(k.name.key) != r.Groups.OfString(k.name.key) }
	if slices.ContainsFunc(r.linked, moves) || slices.ContainsFunc(r.derived.keys, moves) {
		return false
	}
	return !slices.ContainsFunc(r.Commands, func(c Command) bool {
		return slices.ContainsFunc(keysOf(c), func(k command.KeyRef) bool { return g.Of(c.Argv[k.Index]) != r.Groups.Of(c.Argv[k.Index]) })
	})
}

// advice returns the sentences for the error of a script that needs more than its declared keys.
func (r *Request) advice(script Command, undeclared ...[]byte) resp.Error {
	if r.Advise == nil {
		return ""
	}
	name, keys := script.Script()
	return resp.Error("." + r.Advise(name, append(keys, undeclared...)))
}

// Script returns the digest or the function's name of a command that runs a script, and the declared keys that need a slot.
func (c Command) Script() (name string, keys [][]byte) {
	name = string(c.Argv[1])
	if c.Cmd.Name == "EVAL" || c.Cmd.Name == "EVAL_RO" {
		name = lua.Digest(c.Argv[1])
	}
	var all [][]byte
	for _, ref := range keysOf(c) {
		key := c.Argv[ref.Index]
		all = append(all, key)
		if !slot.IsValue(key) {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return name, all
	}
	return name, keys
}

// Signature returns a name that calls of the same kind share, and the keys of r.
func (r *Request) Signature() (name string, keys [][]byte) {
	var names []string
	for _, c := range r.Commands {
		own := c.Cmd.Name
		if c.runsScript() {
			var declared [][]byte
			own, declared = c.Script()
			keys = append(keys, declared...)
		} else {
			for _, ref := range keysOf(c) {
				keys = append(keys, c.Argv[ref.Index])
			}
		}
		names = append(names, own)
	}
	slices.Sort(names)
	return fmt.Sprintf("%.200s", strings.Join(slices.Compact(names), " ")), keys
}

// ScriptAcrossSlots returns the first script in r that has keys in several slots.
func (r *Request) ScriptAcrossSlots() (_ Command, found bool) {
	for _, c := range r.Commands {
		c.groups = r.Groups
		if c.runsScript() && c.spans(keysOf(c)) {
			return c, true
		}
	}
	return Command{}, false
}
