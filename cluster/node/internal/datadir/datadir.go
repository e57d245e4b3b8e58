// Package datadir decides which of a node's data files to load, trust, keep or replace, and owns the records that describe them.
// store/persist reads and writes their content. This package does not know the node's role, its clients or its keyspace.
//
// These invariants hold after a crash at any point:
//
//   - Inspect reports the files as complete only if they hold every acknowledged write.
//   - Inspect reports a restore only if something other than the node has changed the files.
//   - ChooseFiles accepts the files unless something other than the node has changed them, and chooses the newer ones.
//   - The kept generation is whole, and is deleted only for a newer one or on a full disk.
//
// A start calls Open, ChooseFiles and Inspect, loads the files, and calls Loaded, DropDeparture, OpenAOF and RenewProof before it
// accepts writes.
// A clean shutdown saves, and calls SaveResumePoint, MarkComplete and RecordDeparture.
package datadir

import (
	"path/filepath"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
)

// Settings are the directives that name the data files and select among them.
type Settings struct {
	Dir, DBFilename, AppendDirname, AppendFilename string

	StateFile string // the path of cluster-config-file

	Cluster, AppendOnly, FsyncAlways, NoFsyncOnRewrite, SavePoints bool

	DefaultAOF bool // appendonly has its default value
}

// MayForgoAOF reports whether the server runs without its AOF if it cannot write one. It then has its snapshots.
func (v Settings) MayForgoAOF() bool { return v.DefaultAOF && v.SavePoints }

func (v Settings) path(name string) string { return filepath.Join(v.Dir, name) }
func (v Settings) rdbPath() string         { return v.path(v.DBFilename) }

// Dir is a node's data directory. It is safe for concurrent use. Before Open, only Full and FsyncRelaxed may be called.
type Dir struct {
	// Immutable after Open.
	fs       fileSystem
	settings func() Settings
	files    *persist.Manager
	aof      *persist.AOF
	log      *logging.Log
	exports  string // the export log, which stays beside the state file after CONFIG SET dir

	lastRun   shutdownRecord
	kept      keptFiles
	fullDisk  fullDisk
	snapshots snapshotTracker
}

// Open cleans up after a crash. A nil base selects disk.OS. REQUIRES: files uses base, and has not begun to write.
func (d *Dir) Open(base disk.FS, settings func() Settings, files *persist.Manager, log *logging.Log) {
	v := settings()
	d.fs, d.settings, d.files, d.aof, d.log = newFileSystem(base), settings, files, files.AOF, log
	d.lastRun.fs, d.kept.fs, d.exports = d.fs, d.fs, v.StateFile+".exports"
	// The last process may have died before it synced a directory. A power failure must not bring back a proof that it has removed,
	// or a manifest that it has replaced.
	for _, dir := range append(recordDirs(v), v.path(v.AppendDirname)) {
		_ = d.fs.SyncDir(dir) // the directory may be missing or read-only
	}
	d.removeTempFiles()
	if err := d.kept.recover(keptDir(v)); err != nil {
		d.log.Warn("Cannot clean up the replaced data files of an earlier run: {error}", zap.Error(err))
	}
}

// LoadsAOF reports whether a restart would load the AOF instead of the RDB file.
func (d *Dir) LoadsAOF() bool { return d.settings().AppendOnly && d.aof.Present() }

// HasRDB reports whether the RDB file exists.
func (d *Dir) HasRDB() bool {
	_, err := d.fs.Size(d.settings().rdbPath())
	return err == nil
}

// HasData reports whether a restart would find files to load.
func (d *Dir) HasData() bool { return d.LoadsAOF() || d.HasRDB() }

// End returns the replication position that a restart would load, or nil if the files have none or cannot be read.
func (d *Dir) End() (at *rdb.Replication) {
	if d.LoadsAOF() {
		_ = d.aof.Flush(false) // failures are logged
		at, _ = d.aof.PeekPosition()
	} else {
		at, _ = d.files.Loader.PeekPosition(d.settings().rdbPath())
	}
	return at
}

// PositionOf converts a position in a data file for the shard controller. It returns nil for nil.
func PositionOf(at *rdb.Replication) *shard.Position {
	if at == nil {
		return nil
	}
	id, _ := bus.ParseNodeID(at.ID)
	marker := journal.ParseMarker(at.Marker)
	named, _ := bus.ParseShardMarker(marker.Name())
	return &shard.Position{ID: id, Offset: marker.Limit(at.Offset), Marker: named}
}

// ReplaceDamaged starts to replace damaged files with the data in memory. It calls resume once saves may run again.
// An error means that the AOF cannot be written. REQUIRES: KeepDamaged has run.
func (d *Dir) ReplaceDamaged(resume func()) error {
	if err := d.DropProof(); err != nil {
		d.log.Warn("{error}", zap.Error(err))
	}
	if !d.LoadsAOF() {
		d.files.Saver.Schedule() // a diskless sync leaves the damaged RDB file in place
	}
	resume()
	d.log.Notice("The damaged data has been replaced.")
	err := d.aof.DiscardBadManifest()
	if err == nil && d.settings().AppendOnly {
		err = d.aof.Enable()
	}
	return err
}
