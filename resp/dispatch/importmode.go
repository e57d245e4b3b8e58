package dispatch

import (
	"sync"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// importState holds the reasons for GateImport.
type importState struct {
	mu         sync.Mutex // guards the fields; a leaf lock
	configured bool       // import-mode
	streams    int        // open connections that have sent CLIENT IMPORT-STREAM
}

// SetImportMode applies import-mode. It overrides an earlier SetActiveExpire. Any goroutine.
func (d *Dispatcher) SetImportMode(on bool) {
	d.changeImports(func(s *importState) { s.configured = on })
}

// BeginImportStream keeps the node in import mode until the connection of s closes. REQUIRES: the goroutine that runs its commands.
func (d *Dispatcher) BeginImportStream(s *session.Session) {
	if !s.ImportStream {
		s.ImportStream = true
		d.changeImports(func(s *importState) { s.streams++ })
	}
}

func (d *Dispatcher) endImportStream(s *session.Session) {
	if s.ImportStream {
		s.ImportStream = false
		d.changeImports(func(s *importState) { s.streams-- })
	}
}

func (d *Dispatcher) changeImports(change func(*importState)) {
	s := &d.imports
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
	on := s.configured || s.streams > 0
	d.gates.Set(GateImport, on)
	d.SetActiveExpire(!on)
}

// importView adjusts a call's view of expired keys under GateImport. An import source sees them, and reads of other clients hide
// them. A write of another client deletes an expired key as usual, because replicas would otherwise apply it to the old value.
func importView(view store.View, s *session.Session, flags command.Flags) store.View {
	switch {
	case view != store.ViewPrimary:
		return view
	case s.Any(session.ImportSource) || s.ImportStream:
		return store.ViewStream
	case flags&(command.Write|command.MayReplicate|command.RunsScript) == 0:
		return store.ViewReplica
	}
	return view
}
