package persist

import (
	"context"
	"sync"

	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/snapshot"
)

// Manager owns a node's RDB and AOF persistence and arbitrates between them, since only one snapshot can
// exist at a time. BGSave, CancelBGSave and Rewrite do not block and may be called with stripes locked.
type Manager struct {
	Saver  *Saver
	Loader *Loader
	AOF    *AOF

	starting sync.WaitGroup // the goroutine of a pending BGSAVE

	mu      sync.Mutex // guards pending; taken before Saver.mu and AOF.mu
	pending bool       // a BGSAVE was accepted but has no snapshot yet
}

// NewManager builds the components from shared options and reads the AOF manifest. The journal
// replaces o.Quiesce.
func NewManager(o Options, j *journal.Stream, settings func() AOFSettings, observer AOFObserver) *Manager {
	o.Quiesce = j.Quiesce
	saver := NewSaver(o)
	return &Manager{
		Saver: saver,
		Loader: NewLoader(LoaderOptions{
			Store: o.Store, FS: o.FS, Now: o.Now, Listener: o.Listener,
			AcceptNewer: o.AcceptNewer, SkipModuleKeys: o.SkipModuleKeys, HideUserData: o.HideUserData, GuardLoad: o.GuardLoad,
		}),
		AOF: NewAOF(AOFOptions{
			Store: o.Store, Source: o.Source, Journal: j, Observer: observer, Settings: settings,
			FS: o.FS, Now: o.Now, PID: o.PID, Listener: o.Listener, Libraries: o.Libraries, UsedMemory: o.UsedMemory,
			Replication: o.Replication, Migration: o.Migration, ValkeyDialect: o.ValkeyDialect, Ended: o.Ended,
			Saving: func() bool { return saver.Info().BgsaveInProgress },
		}),
	}
}

// BGSave starts a background save. During a rewrite it returns ErrOtherChild, or queues the save if
// schedule is set. During any other snapshot it returns ErrInProgress.
func (m *Manager) BGSave(schedule bool) (scheduled bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	yields := m.Saver.checkpointing() // also read below, because a checkpoint may begin or end meanwhile
	purpose, busy := m.Saver.o.Source.Busy()
	rewriting := m.AOF.Rewriting() || busy && purpose == snapshot.ForRewrite
	switch {
	case rewriting && schedule:
		m.Saver.Schedule()
		return true, nil
	case rewriting:
		return false, ErrOtherChild
	case busy && !yields && !m.Saver.checkpointing() || m.pending:
		return false, ErrInProgress
	}
	m.pending = true
	ctx := m.Saver.accept()
	m.starting.Go(func() {
		_, _ = m.Saver.background(ctx, true) // failures are reported by events and INFO
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pending = false
		m.Saver.o.Ended() // the save may have ended before pending was cleared
	})
	return false, nil
}

// Save is Saver.Save, except that it also yields to a BGSAVE that has no snapshot yet.
func (m *Manager) Save(ctx context.Context) error {
	m.mu.Lock()
	pending := m.pending
	m.mu.Unlock()
	if pending {
		return ErrInProgress
	}
	return m.Saver.Save(ctx)
}

// CancelBGSave cancels the running background save, or else the scheduled one, and reports which.
func (m *Manager) CancelBGSave() (running, scheduled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Saver.Abandon() || m.pending {
		return true, false
	}
	return false, m.Saver.Unschedule()
}

// Rewrite is AOF.Rewrite, except that it also yields to a BGSAVE that has no snapshot yet.
func (m *Manager) Rewrite(later bool) (scheduled bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.AOF.Rewrite(later || m.pending)
}

// Saving reports whether an RDB snapshot is being written. As in Redis, one for a replica counts.
func (m *Manager) Saving() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	purpose, busy := m.Saver.o.Source.Busy()
	return m.pending || m.Saver.Info().BgsaveInProgress || busy && purpose == snapshot.ForSync
}

// Close cancels background work and makes the append-only file durable.
func (m *Manager) Close() error {
	m.Saver.Close()
	m.starting.Wait()
	return m.AOF.Close()
}
