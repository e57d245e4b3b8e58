package datadir

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// MigrationFiles implements transfer.Files. It is safe for concurrent use, and its exported fields are immutable.
type MigrationFiles struct {
	Dir       *Dir
	Busy      func() bool // the node is loading or stopping, so no save may start
	Restoring func() bool // shard.State.Restoring
	// Changed returns a channel that is closed when Busy or the settings change, or a save or rewrite ends.
	Changed func() <-chan struct{}

	syncedAt atomic.Pointer[time.Time] // when the last successful Store began, if it synced the append-only file
}

func (f *MigrationFiles) Logged() bool { return f.Dir.settings().AppendOnly }

func (f *MigrationFiles) Persistent() bool {
	return f.Logged() || f.Dir.settings().SavePoints || !f.Dir.files.Saver.SavedAsOf().IsZero()
}

func (f *MigrationFiles) Exist() bool {
	v := f.Dir.settings()
	if v.AppendOnly || f.Dir.files.Saving() {
		return true
	}
	return !f.Dir.fs.missing(v.rdbPath())
}

func (f *MigrationFiles) ScheduleSave() {
	if f.Dir.settings().SavePoints {
		f.Dir.files.Saver.Schedule()
	}
}

func (f *MigrationFiles) AsOf() time.Time {
	if !f.Logged() {
		return f.Dir.files.Saver.SavedAsOf()
	}
	if at := f.syncedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (f *MigrationFiles) Store(ctx context.Context) error {
	files, began, saveStarted := f.Dir.files, time.Now(), false
	for {
		changed := f.Changed()
		v, saving := f.Dir.settings(), files.Saving()
		switch {
		case f.AsOf().After(began):
			return nil
		case f.Busy():
		case v.AppendOnly:
			if done, err := f.syncLog(v, saving); done || err != nil {
				return err
			}
		case saving:
		case saveStarted && !files.Saver.Info().LastBgsaveOK:
			return errors.New("the background save failed; see the log of the node")
		default:
			_, err := files.BGSave(false)
			saveStarted = err == nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		}
	}
}

// syncLog syncs the append-only file under any appendfsync, unless it has no base yet or fsync is suspended.
func (f *MigrationFiles) syncLog(v Settings, saving bool) (done bool, _ error) {
	log, began := f.Dir.aof, time.Now()
	if !log.Complete() || v.NoFsyncOnRewrite && (saving || log.Rewriting()) {
		return false, nil
	}
	if err := log.Flush(true); err != nil || !log.Complete() {
		return false, err
	}
	f.syncedAt.Store(&began)
	return true, nil
}

// ReadExports ignores the log after a restore, because the operator has replaced the files that it describes.
func (f *MigrationFiles) ReadExports() ([]byte, error) {
	if f.Restoring() {
		if err := f.Dir.fs.removeDurably(f.Dir.exports); err != nil {
			return nil, err
		}
	}
	return f.Dir.fs.readFile(f.Dir.exports)
}

func (f *MigrationFiles) WriteExports(text []byte) error {
	return f.Dir.fs.replacePrivately(f.Dir.exports, string(text))
}
