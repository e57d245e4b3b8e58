package agent

import (
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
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

// conflict applies Options.Conflict to the slots that cmd names.
func (a *Agent) conflict(cmd *core.Admin) resp.Error {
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
