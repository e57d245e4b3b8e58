package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// narrow replaces WholeDB in flags by one entry in w.slots if the command's Scope allows it. REQUIRES: not ScopeAll.
func (w *worker) narrow(cmd *command.Command, flags command.Flags) command.Flags {
	sl, ok := w.scopeSlot(cmd.Scope)
	if !ok {
		return flags
	}
	w.slots = append(w.slots, sl)
	return flags &^ command.WholeDB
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
		// Any one stripe makes Fence wait for the call. A reply that waits for a commit needs the marks of all, and a search
		// runs in place if its caller cannot wait.
		return slot.Slot(slot.Count - 1 - w.index), counted && w.client.policy.mayWait && w.d.commit.Load() == nil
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
