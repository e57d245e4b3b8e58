package command

import "github.com/sextantdb/sextant/resp"

// ErrRuleAcrossSlots refuses a command that would leave the keys of a compaction rule in different slots.
const ErrRuleAcrossSlots = resp.ErrCrossSlot + ". Both series of a compaction rule need one slot: give them a common hash tag or key group"

// Reach makes a linked key usable, or returns the error for the call. A handler calls it before it changes anything. The command
// must have Command.Linked. In a cluster, the key must be in the slot of the series that links to it.
func (c *Ctx) Reach(key []byte) resp.Error { return c.Host.Reach(key) }

// UsesLinks reports whether a call with a valid arity uses linked keys.
func (c *Command) UsesLinks(argv [][]byte) bool { return c.Linked != nil && c.Linked(argv) }
