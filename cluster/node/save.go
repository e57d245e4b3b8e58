package node

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/memlimit"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/snapshot"
)

func (n *node) buildPersistence() {
	n.source.Throttle = func(on bool) { n.disp.ThrottleWrites(on) }
	fs := n.diskCalls.FS(n.cfg.Disk)
	n.persist = persist.NewManager(persist.Options{
		Store: n.store, Source: n.source, FS: fs, Now: time.Now, PID: os.Getpid(), Listener: n.persistEvent,
		Ended:       func() { n.changed.Notify(); n.markers.FilesChanged(); n.search.FilesChanged() },
		Replace:     n.files.ReplaceRDB,
		Settings:    func() persist.Settings { return n.saveSettings(n.cfg.Now()) },
		Replication: n.repl.Position,
		UsedMemory:  func() int64 { return n.memoryNow().Used },
		Libraries:   n.libraries.all,
		Migration:   n.migration.Snapshot,

		GuardLoad:      func() func(int64) error { return n.pacing.guardLoad(n.store) },
		ValkeyDialect:  n.valkeyDialect,
		AcceptNewer:    acceptsNewerRDB(n.cfg),
		SkipModuleKeys: func() bool { return n.cfg.Now().RDBSkipModuleKeys },
		HideUserData:   func() bool { return n.cfg.Now().HideUserDataFromLog },
	}, n.repl.Stream, func() persist.AOFSettings { return n.aofSettings(n.cfg.Now()) }, aofObserver{n})
	n.saver, n.loader, n.aof = n.persist.Saver, n.persist.Loader, n.persist.AOF
	n.files.Open(fs, n.fileSettingsNow, n.persist, n.log)
	n.markers = host.NewMarkers(envOf(n), n.repl, n.persist, &n.files, n.saveNow)
}

func (n *node) saveSettings(v *config.Values) persist.Settings {
	s := persist.Settings{
		Dir: v.Dir, Filename: v.DBFilename, Compress: v.RDBCompression, Checksum: v.RDBChecksum,
		IncrementalSync: v.RDBSaveIncrementalFsync, Policy: clockPolicy(v), Pace: n.savePace(),
		MaxPreImageBytes: preImageBound(v),
	}
	for _, p := range v.Save {
		s.SavePoints = append(s.SavePoints, persist.SavePoint{Seconds: p.Seconds, Changes: p.Changes})
	}
	return s
}

// autoSave starts the save or the rewrite that is due.
func (n *node) autoSave() {
	n.syncFiles.autoSave.Lock()
	defer n.syncFiles.autoSave.Unlock()
	if n.stopping() || n.filesAhead() || n.cronPaused.Load() {
		return
	}
	if !n.repl.Status().Beside && !n.repl.FileAhead() {
		n.saver.Cron()
	}
	n.aof.Cron()
}

// preImageBound returns the limit on a snapshot's copy-on-write memory; 0 derives it from the data size.
func preImageBound(v *config.Values) int64 {
	if v.SnapshotMemoryLimit == 0 && v.MaxMemory > 0 {
		return snapshot.PreImageBound(v.MaxMemory)
	}
	return v.SnapshotMemoryLimit
}

// saver implements admin.Saver. Handlers call it with stripes locked, so blocking work runs on goroutines.
type saver struct{ n *node }

func (s saver) LastSave() int64 { return s.n.saver.LastSave() }

func (s saver) Save(done func(resp.Error)) {
	s.n.goes(func() { done(saveError(s.n.persist.Save(context.Background()))) })
}

func saveError(err error) resp.Error {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, persist.ErrOtherChild):
		return admin.ErrChildActive
	case errors.Is(err, persist.ErrInProgress):
		return resp.ErrSaveInProgress
	}
	return resp.Errorf("ERR %v", err)
}

func (s saver) BGSave(schedule bool) (bool, resp.Error) {
	scheduled, err := s.n.persist.BGSave(schedule)
	return scheduled, saveError(err)
}

func (s saver) CancelBGSave() (running, scheduled bool) {
	running, scheduled = s.n.persist.CancelBGSave()
	switch {
	case running:
		s.n.log.Notice("Background saving will be aborted due to user request")
	case scheduled:
		s.n.log.Notice("Scheduled background saving will be cancelled due to user request")
	}
	return running, scheduled
}

func (s saver) Flushed() bool {
	s.n.saver.Abandon()
	return len(s.n.cfg.Now().Save) > 0
}

func (s saver) SaveEmpty(done func(resp.Error)) {
	n := s.n
	n.goes(func() {
		n.saver.Wait()
		if err := n.saver.Save(context.Background()); err != nil {
			n.saver.Schedule() // another save came first, or it failed and has said why
		}
		done("")
	})
}

func (s saver) Reload(o admin.ReloadOptions, done func(resp.Error)) {
	s.n.goes(func() { done(s.n.reload(o)) })
}

// reload is DEBUG RELOAD.
func (n *node) reload(o admin.ReloadOptions) resp.Error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	v := n.cfg.Now()
	defer func() { n.disp.Changed(nowMs()) }() // once clients are let in again
	// First nothing may change any more: what came behind the save would be lost.
	thaw := n.repl.Freeze()
	n.setLoading(shard.LoadReload, true)
	exiting := false // with a part of its data, the node must neither serve nor save
	defer func() {
		if !exiting {
			n.setLoading(shard.LoadReload, false)
			thaw()
		}
	}()
	n.disp.Fence(nowMs())
	if !o.NoSave {
		n.saver.Cancel()
		if err := n.saver.Save(context.Background()); err != nil {
			return saveError(err)
		}
	}
	defer n.repl.Quiesce()() // no snapshot may begin with a part of the data
	if !o.NoFlush {
		n.empty()
	}
	var libs collector
	_, err := n.loader.File(context.Background(), v.Path(v.DBFilename), persist.LoadOptions{
		Library: libs.add, KeepExpired: true, SkipChecksum: !v.RDBChecksum || n.noChecksum.Load(), Policy: clockPolicy(v), Merge: o.NoFlush,
		Pace: n.loadPace(), Limits: limitsOf(v),
		Migration: func(record []byte) error { return standaloneMetadata(n.search).Apply(record, false) }, // the other sections stay
	})
	exiting = errors.Is(err, memlimit.ErrNoRoom)
	if exiting {
		n.log.Warning("%v", err)
		n.finish(1)
	}
	if err != nil {
		return resp.Errorf("ERR Error trying to load the RDB dump, check server logs: %v", err)
	}
	n.saver.MarkClean()
	n.search.Reserve()
	if err := n.libraries.reload(libs.code, o); err != nil {
		return resp.Errorf("ERR Error trying to load the RDB dump, check server logs: %v", err)
	}
	if o.NoSave || o.NoFlush {
		n.aof.Reschedule() // this data is not what was written
	}
	return ""
}

func (n *node) empty() {
	var t store.Txn
	t.BeginAll(n.store, nowMs())
	t.FlushAll()
	n.search.Clear()
	t.End()
	n.disp.AllStale(nil)
}

// emptyFiles makes empty durable, so that a restart does not bring the old keys back. The saver logs a failure.
func (n *node) emptyFiles() {
	if n.shard.State().Damaged {
		n.files.KeepDamaged()
		n.resumePersistence()
	}
	var e journal.Effects
	e.Append(0, []byte("FLUSHALL"))
	n.repl.Stream.Append(&e)
	n.aof.Commit()
	n.saver.Cancel()
	if n.files.HasRDB() {
		_ = n.saver.Save(context.Background())
	}
}
