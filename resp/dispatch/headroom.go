package dispatch

import "github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"

// This file applies the limits of package maxmemory to the running command.

// connectionAllowance is the state that a connection may hold without the reserve. maxclients bounds the total.
const connectionAllowance = 4 << 10

// stateBytes is the memory of all state that the reserve limits. Consumers are counted among the headers of collections.
func (d *Dispatcher) stateBytes() int64 {
	return d.connectionState.Load() + d.store.PendingEntryBytes() + d.store.HeaderBytes() + d.acl.Bytes()
}

// Headroom implements command.Ctx.Headroom.
func (w *worker) Headroom(held, wanted int64) int64 {
	if !w.client.policy.checked {
		return wanted
	}
	return w.d.limits.Headroom(&w.client.sess, held, wanted)
}

// MayKeep implements command.Ctx.MayKeep.
func (w *worker) MayKeep(bytes int64) bool {
	held := w.client.stateBytes()
	wanted := min(bytes, held+bytes-connectionAllowance)
	return wanted <= 0 || w.Headroom(held, wanted) == wanted
}

// MayAllocate implements command.Ctx.MayAllocate.
func (w *worker) MayAllocate(bytes int64) bool {
	return !w.client.policy.checked || w.d.limits.MayAllocate(&w.client.sess, &w.txn, bytes)
}

// OutOfMemory reports whether the running call was admitted although no room could be made.
func (w *worker) OutOfMemory() bool {
	return w.room == housekeeping.Full && w.client.policy.checked && w.d.gates.Closed()&GateMemory != 0
}
