package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// lockScope locks the stripes of a call that is not routed.
func (w *worker) lockScope(cmd *command.Command, flags command.Flags) bool {
	if !w.lock(w.narrow(cmd, flags)) {
		return false
	}
	if cmd.Scope != command.ScopeRandomKey || w.txn.CanDraw(w.client.sess.DB()) {
		return true
	}
	w.txn.End()
	return w.lock(flags)
}

// narrow replaces WholeDB in flags by one entry in w.slots if the command's Scope allows it.
func (w *worker) narrow(cmd *command.Command, flags command.Flags) command.Flags {
	if cmd.Scope == command.ScopeAll {
		return flags
	}
	sl, ok := w.scopeSlot(cmd.Scope)
	if !ok {
		return flags
	}
	w.slots = append(w.slots, sl)
	return flags &^ command.WholeDB
}

// narrowRouted is narrow for a routed call, whose slot is in w.slots already.
func (w *worker) narrowRouted(cmd *command.Command, flags command.Flags) command.Flags {
	if cmd.Scope == command.ScopeCursor && w.pageIsPartial() {
		return flags &^ command.WholeDB
	}
	return flags
}

func (w *worker) scopeSlot(scope command.Scope) (slot.Slot, bool) {
	s, db := w.d.store, w.client.sess.DB()
	switch scope {
	case command.ScopeSlot:
		return slot.Parse(w.argv[2])
	case command.ScopeRandomKey:
		return s.DrawStripe(db, w.random.Uint64())
	case command.ScopeCursor:
		cursor, ok := value.ParseInt(w.argv[1])
		return slot.Slot(cursor & (slot.Count - 1)), ok && cursor >= 0 && w.pageIsPartial()
	default:
		_, counted := s.CountedKeys(db)
		// Any one stripe makes Fence wait for the call. A reply that waits for a commit needs the marks of all.
		return slot.Slot(slot.Count - 1 - w.index), counted && w.d.commit.Load() == nil
	}
}

// pageIsPartial reports whether a scan may lock stripes as it reaches them. Contention must not split a page that can hold all
// of a small database.
func (w *worker) pageIsPartial() bool {
	s, db := w.d.store, w.client.sess.DB()
	keys, counted := s.CountedKeys(db)
	if !counted {
		keys = s.DBSize(db)
	}
	return keys >= slot.Count || keys > scanCount(w.argv)
}

// scanCount returns the COUNT of a SCAN or CLUSTERSCAN call. The command itself rejects an invalid one.
func scanCount(argv [][]byte) int64 {
	count := int64(command.DefaultScanCount)
	for i := 2; i+1 < len(argv); i += 2 {
		if command.Is(argv[i], "COUNT") {
			count, _ = value.ParseInt(argv[i+1])
		}
	}
	return count
}
