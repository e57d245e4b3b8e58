package dispatch_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

// inlineCommand replies 1 if WithoutScripts runs its function, and otherwise 0.
func inlineCommand(name string, keys ...command.KeySpec) command.Command {
	cmd := command.Command{
		Name: name, Since: "1", Group: command.Generic, Arity: 1, Reply: "int", Doc: command.Doc{Summary: "test", Complexity: "O(1)"},
		Run: func(c *command.Ctx) {
			if !dispatch.WithoutScripts(c, func() { c.Out.Int(1) }) {
				c.Out.Int(0)
			}
		},
	}
	if len(keys) > 0 {
		cmd.Arity, cmd.Args, cmd.Keys, cmd.Flags = 2, "key", keys, command.ReadOnly
	}
	return cmd
}

func TestWithoutScriptsRefusesUnderAStripe(t *testing.T) {
	newRig(t, nil, nil).dial().send("INLINEKEY a", "INLINE").want(":0", ":1")
}

func TestWithoutScriptsRefusesAfterAScript(t *testing.T) {
	newRig(t, nil, nil).dial().send("INLINE", "RUN a", "INLINE").want(":1", "+OK", ":0")
}

func TestWithoutScriptsRefusesAboveMaxmemory(t *testing.T) {
	r := newRig(t, nil, nil)
	storeStrings(r.s, "k", 100, 100, store.NoExpire)
	r.d.SetMemory(dispatch.Memory{MaxBytes: 1, Policy: store.VolatileLRU, Samples: 5})
	r.dial().send("INLINE").want(":0")
}
