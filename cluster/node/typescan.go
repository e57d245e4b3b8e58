package node

import (
	"context"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// typeScanner returns the repl.Deps.ScanTypes of s.
func typeScanner(s *store.Store) func(context.Context, func(value.Type)) {
	const keysPerLock = 512
	return func(ctx context.Context, visit func(value.Type)) {
		var t store.Txn
		for db := range s.Databases() {
			if s.DBSize(db) == 0 {
				continue
			}
			for sl := range slot.Slot(slot.Count) {
				for pos, more := uint64(0), true; more && ctx.Err() == nil; more = pos != 0 {
					t.Begin(s, nowMs(), sl)
					t.SelectDB(db)
					pos = t.WalkSlot(sl, pos, keysPerLock, func(e store.Entry) { visit(e.Type()) })
					t.End()
				}
			}
		}
	}
}
