package agent

import (
	"math"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// InheritMarks gives the machine the marks that arrived in the replication stream. False means that the caller should try again.
func (a *Agent) InheritMarks(marks *topology.Marks) bool {
	r, ok := a.DoWait(core.Admin{Kind: core.AdminInheritMarks, Marks: marks}, waitFor)
	return ok && r.Err != string(errBusy)
}

// setsMark reports whether a command opens or closes a slot. In strict mode its reply waits for the replicas, like a write's.
func setsMark(kind core.AdminKind) bool {
	return kind == core.AdminSetSlotMigrating || kind == core.AdminSetSlotImporting || kind == core.AdminSetSlotStable
}

// tombstones returns the deleted keys that must still be migrated before s may change owner.
func (a *Agent) tombstones(t *store.Txn, s slot.Slot) [][]byte {
	if o, open := a.View().OpenSlot(s); !open || o.Importing || a.opt.Tombstones == nil {
		return nil
	}
	return a.opt.Tombstones(t, s)
}

func (a *Agent) countKeys(t *store.Txn, s slot.Slot) int {
	if t.Store().Hidden(s) {
		return 0
	}
	return t.CountInSlot(s) + len(a.tombstones(t, s))
}

// totalKeys is the sum of countKeys over all databases. A cross-shard transaction on s counts as a key, because it may create one.
func (a *Agent) totalKeys(t *store.Txn, s slot.Slot) (n int) {
	if a.opt.InUse != nil && a.opt.InUse(s) {
		n++
	}
	for range t.EachDB {
		n += a.countKeys(t, s)
	}
	return n
}

// expectsKeys reports whether a write that is already routed here may still create a key: a later command of the client's
// transaction, or a prepared cross-shard transaction.
func (a *Agent) expectsKeys(c *command.Ctx) bool {
	later := false
	for _, q := range c.Sess.Queue() {
		cmd := q.Cmd.(*command.Command)
		if later && cmd.Flags&(command.DenyOOM|command.RunsScript) != 0 {
			return true
		}
		later = later || cmd == c.Cmd
	}
	for s := slot.Slot(0); a.opt.InUse != nil && s < slot.Count; s++ {
		if a.opt.InUse(s) {
			return true
		}
	}
	return false
}

// setSlotTimeout parses the TIMEOUT option of SETSLOT, and returns the number of words before it. It answers any error.
func setSlotTimeout(c *command.Ctx) (words int, ms int64, ok bool) {
	words = 5
	if command.Is(c.Argv[3], "STABLE") {
		words = 4
	}
	if len(c.Argv) <= words || len(c.Argv) > words+2 || !command.Is(c.Argv[words], "TIMEOUT") {
		return len(c.Argv), parkFor.Milliseconds(), true
	}
	ms, ok = value.ParseInt(c.Argv[len(c.Argv)-1])
	switch {
	case len(c.Argv) == words+1:
		c.Fail("ERR Missing timeout value")
	case !ok:
		c.Fail("ERR timeout is not an integer or out of range")
	case ms < 0:
		c.Fail("ERR timeout is negative")
	case ms > math.MaxInt64-c.Txn.Now():
		c.Fail("ERR timeout is out of range")
	default:
		return words, ms, true
	}
	return 0, 0, false
}

// conflict applies Options.Conflict to the slots that cmd names.
func (a *Agent) conflict(cmd *core.Admin) resp.Error {
	// A migration that has begun may finish.
	if setsMark(cmd.Kind) && cmd.Kind != core.AdminSetSlotStable && a.opt.RefuseOpen != nil && !a.View().Opened.Has(cmd.Slot) {
		if refusal := a.opt.RefuseOpen(); refusal != "" {
			return refusal
		}
	}
	var slots slot.Set
	for _, s := range cmd.Slots {
		slots.Add(s)
	}
	if setsMark(cmd.Kind) || cmd.Kind == core.AdminSetSlotNode {
		slots.Add(cmd.Slot)
	}
	if a.opt.Conflict == nil || slots.Empty() {
		return ""
	}
	return a.opt.Conflict(&slots)
}
