package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// SetImportMode applies import-mode. It overrides an earlier SetActiveExpire. Any goroutine.
func (d *Dispatcher) SetImportMode(on bool) {
	d.SetGate(GateImport, on)
	d.SetActiveExpire(!on)
}

// importView adjusts a call's view of expired keys under GateImport. An import source sees them, and reads of other clients hide
// them. A write of another client deletes an expired key as usual, because replicas would otherwise apply it to the old value.
func importView(view store.View, s *session.Session, flags command.Flags) store.View {
	switch {
	case view != store.ViewPrimary:
		return view
	case s.Any(session.ImportSource):
		return store.ViewStream
	case flags&(command.Write|command.MayReplicate|command.RunsScript) == 0:
		return store.ViewReplica
	}
	return view
}
