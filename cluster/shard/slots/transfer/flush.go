package transfer

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func (e *Engine) flushSlot(c *command.Ctx) {
	switch s, valid := slot.Parse(c.Argv[2]); {
	case len(c.Argv) > 4:
		c.Fail(resp.ErrUnknownSubcommandOrArgs("CLUSTER", c.Argv[1]))
	case !valid:
		c.Fail(resp.ErrInvalidSlot)
	case len(c.Argv) == 4 && !command.Is(c.Argv[3], "SYNC") && !command.Is(c.Argv[3], "ASYNC"):
		c.Fail(resp.ErrSyntax)
	default:
		e.flush(c, oneSlot(s))
	}
}

func (e *Engine) trimSlots(c *command.Ctx) {
	slots, refusal := parseRanges(c, 3)
	switch n, isInt := value.ParseInt(c.Argv[2]); {
	case !command.Is(c.Argv[1], "RANGES"):
		refusal = "ERR missing ranges argument"
	case !isInt:
		refusal = resp.ErrNotInteger
	case n < 1 || n > slot.Count || int(n)*2 != len(c.Argv)-3:
		refusal = "ERR invalid number of ranges"
	}
	v := e.cluster.View()
	for s := range slots.All {
		if refusal == "" && !c.Obeys() && v.MyShardOwns(s) {
			refusal = resp.Errorf("ERR the slot %d is served by this node", s)
		}
	}
	if refusal != "" {
		c.Fail(refusal)
		return
	}
	e.flush(c, slots)
}

// flush deletes all keys of slots. It propagates UNLINK, which every replica understands.
func (e *Engine) flush(c *command.Ctx, slots slot.Set) {
	if refusal := e.Conflict(&slots); refusal != "" {
		c.Fail(refusal)
		return
	}
	defer c.Txn.SelectDB(c.Txn.DB())
	defer c.Txn.SetView(c.Txn.View())
	var batch words
	for s := range slots.All {
		for keys := deleteSome(c, s, &batch); len(keys) > 0; keys = deleteSome(c, s, &batch) {
			for _, key := range keys {
				c.Notify(command.EventGeneric, "del", key)
			}
		}
	}
	c.DontPropagate()
	c.Out.OK()
}
