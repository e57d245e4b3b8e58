package datadir

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/diskspace"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
)

// This file keeps the snapshotRecord current, and applies choice.go at a start.

// snapshotTracker is what a run knows about the RDB files that it saves.
type snapshotTracker struct {
	mu sync.Mutex // serializes changes to the resume file, and guards the fields below; taken after AOF.dirMu, before AOF.mu

	replacing     int       // running calls of ReplaceRDB
	loadedChanges int64     // the store's changes after the load
	idleAOF       string    // the stamp of an AOF that this run has found and never written, or ""
	sharesAOF     bool      // another server has written the AOF during this run
	examined      disk.Info // the RDB file at the last AcceptBackup
}

// ChooseFiles must run before Inspect. It sets the AOF aside if the RDB file has newer data, and fails if either may have.
// After ErrNoDefaultAOF, call it again with the AOF turned off.
func (d *Dir) ChooseFiles() error {
	v := d.settings()
	files := d.bothFiles(v)
	if !v.AppendOnly {
		d.foundIdleAOF(v, files)
		return nil
	}
	aofDir, chosen := v.path(v.AppendDirname), files.choose()
	if v.DefaultAOF && d.aof.Present() {
		chosen = defaultAOF{files, slices.Contains(d.fs.owners(v), v.DBFilename), d.hasNeighbors(v), d.lastRun.read(v).Proof}.choose()
	}
	if v.MayForgoAOF() && (chosen == chooseRDB || !d.aof.Present()) {
		if err := d.checkRoomForAOF(v); err != nil {
			return noDefaultAOF(err)
		}
	}
	switch chosen {
	case chooseNeither:
		return fmt.Errorf("%s has been replaced since the last run with the AOF, so either of them may have the newer data. "+
			"To load %[1]s, move %s away. To load the AOF, move %[1]s away", v.rdbPath(), aofDir)
	case chooseNoAOF:
		if len(d.aof.Paths()) == 0 {
			aofDir = v.path(v.AppendFilename)
		}
		return foreignAOF(aofDir)
	case chooseRDB:
		if err := d.setAOFAside(v, files); err != nil && v.MayForgoAOF() {
			return noDefaultAOF(fmt.Errorf("the old one in %s cannot be set aside: %w", aofDir, err))
		} else if err != nil {
			return fmt.Errorf("%s has newer data than the AOF, which cannot be set aside: %w. Move %s away", v.rdbPath(), err, aofDir)
		}
		d.log.Warn("Loading {file}, because it was saved after the last write to the AOF. The old AOF is kept in {dir}; "+
			"delete that directory when you no longer need it.", zap.String("file", v.rdbPath()), zap.String("dir", keptDir(v)))
	case chooseAOF:
	}
	return nil
}

// hasNeighbors reports whether the directory has files of a server with another dbfilename.
func (d *Dir) hasNeighbors(v Settings) bool {
	entries, _ := d.fs.ReadDir(v.path(".")) // the load reports an unusable directory
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		name := strings.TrimSuffix(e.Name(), proofSuffix)
		return filepath.Ext(name) == ".rdb" && name != v.DBFilename && !strings.HasPrefix(name, "temp-")
	})
}

// checkRoomForAOF fails if a new AOF would take the space that the next save or rewrite needs.
func (d *Dir) checkRoomForAOF(v Settings) error {
	free, err := FreeBytes(v.path("."))
	size, _ := d.fs.Size(v.rdbPath()) // there may be no file
	if need := diskspace.NewAOFNeeds(size); err == nil && free < need {
		return fmt.Errorf("it needs %.1f MB, but the disk has %.1f MB free", float64(need)/1e6, float64(free)/1e6)
	}
	return nil
}

// foundIdleAOF starts a run without an AOF. It records a newer RDB file, because the start removes the proof that shows it.
func (d *Dir) foundIdleAOF(v Settings, files bothFiles) {
	t := &d.snapshots
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idleAOF, t.sharesAOF = files.stamp, aof.Locked(v.Dir, v.AppendDirname, v.AppendFilename)
	if t.sharesAOF {
		return
	}
	if files.choose() == chooseRDB {
		d.recordSnapshots(v, knownSnapshot{files.fingerprint, files.stamp})
	}
	if !v.DefaultAOF { // otherwise the AOF may be that of a neighbor with the same dbfilename
		d.DisownAOF()
	}
}

// setAOFAside leaves the files in place until the next base replaces them, so that a start after a crash makes the same choice.
func (d *Dir) setAOFAside(v Settings, files bothFiles) error {
	manifest := filepath.Join(v.path(v.AppendDirname), v.AppendFilename+".manifest")
	paths := slices.DeleteFunc(append(d.aof.Paths(), manifest), d.fs.missing)
	if err := d.kept.replace(keptDir(v), v.AppendDirname, paths); err != nil {
		return err
	}
	d.snapshots.mu.Lock()
	d.recordSnapshots(v, knownSnapshot{files.fingerprint, files.stamp})
	d.snapshots.mu.Unlock()
	d.aof.Supersede()
	if last := d.lastRun.read(v); last.Departure != nil && last.AppendOnly { // it describes the AOF, so the RDB file would count as a restore
		return d.DropDeparture()
	}
	return nil
}

func (d *Dir) bothFiles(v Settings) bothFiles {
	log := d.aofOnDisk(v)
	if len(log) == 0 {
		return bothFiles{}
	}
	f := bothFiles{stamp: log.sizes(), fingerprint: d.rdbFingerprint(v), record: d.readResumeFile(resumePath(v)).about(v)}
	if snapshot, err := d.describe(v.rdbPath()); err == nil && f.fingerprint != "" {
		f.rdbIsLater = !slices.ContainsFunc(log, func(file fileIdentity) bool { return file.Modified > snapshot[0].Modified })
		f.savedLast = f.rdbIsLater && d.lastRun.read(v).Proof == snapshot.rdbStamp()
	}
	entries, _ := d.fs.ReadDir(v.path(".")) // the load reports an unusable directory
	for _, e := range entries {
		if path := v.path(e.Name()); strings.HasSuffix(path, resumeSuffix) && path != resumePath(v) {
			_, found := d.readResumeFile(path).about(v).find(f.fingerprint)
			f.shared = f.shared || found
		}
	}
	return f
}

// aofOnDisk describes the AOF that the next start would find. It returns nil if there is none, or if its manifest is unreadable.
func (d *Dir) aofOnDisk(v Settings) identity {
	dir, err := aof.OpenDir(d.fs, v.Dir, v.AppendDirname, v.AppendFilename)
	if err != nil {
		return nil
	}
	id, _ := d.describe(dir.Paths()...) // a missing file has the size -1
	return id
}

// rdbFingerprint returns "" if the RDB file is missing, empty or unreadable.
func (d *Dir) rdbFingerprint(v Settings) string {
	if size, err := d.fs.Size(v.rdbPath()); err != nil || size == 0 {
		return ""
	}
	v.AppendOnly = false
	fingerprint, _ := d.fingerprint(v)
	return fingerprint
}

// Loaded must run when the start has loaded the data files.
func (d *Dir) Loaded() {
	d.snapshots.mu.Lock()
	defer d.snapshots.mu.Unlock()
	d.snapshots.loadedChanges = d.files.Saver.Changes()
}

// aofIsCurrent records that the AOF has all data, so that the RDB file is not newer.
func (d *Dir) aofIsCurrent() {
	v, t := d.settings(), &d.snapshots
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idleAOF, t.sharesAOF = "", false
	d.OwnAOF()
	d.removeFormerOwners(v)
	d.recordSnapshots(v, knownSnapshot{Fingerprint: d.rdbFingerprint(v)})
}

// ReceivedRDB records that the RDB file comes from a full sync, so that a start prefers it until the AOF changes.
func (d *Dir) ReceivedRDB() {
	v, t := d.settings(), &d.snapshots
	if !v.AppendOnly {
		return
	}
	_ = d.aof.Flush(false) // the stamp must include the old stream; failures are logged
	t.mu.Lock()
	defer t.mu.Unlock()
	d.recordSnapshots(v, knownSnapshot{d.rdbFingerprint(v), d.aofOnDisk(v).sizes()})
}

// AcceptBackup records an RDB file that a backup job has written over the node's own, if it is from the given replication history.
// The AOF has all of that history. Call it regularly while the node serves.
func (d *Dir) AcceptBackup(history string) {
	v, t := d.settings(), &d.snapshots
	file, err := d.fs.Stat(v.rdbPath())
	if err != nil || !d.aof.Complete() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if file == t.examined || t.replacing > 0 {
		return
	}
	t.examined = file
	if _, known := d.readResumeFile(resumePath(v)).about(v).find(d.rdbFingerprint(v)); known {
		return
	}
	if at, _ := d.files.Loader.PeekPosition(v.rdbPath()); at == nil || at.ID != history { // the next start reports such a file
		return
	}
	d.updateResumeFile(v, func(f *resumeFile) {
		if f.DBFilename == v.DBFilename {
			f.Snapshots = []knownSnapshot{{Fingerprint: d.rdbFingerprint(v)}}
		}
	})
}

// ReplaceRDB implements persist.Options.Replace. The record allows the old and the new file until replace has returned.
func (d *Dir) ReplaceRDB(replace func() error) error {
	v, t := d.settings(), &d.snapshots
	t.mu.Lock()
	before := d.rdbFingerprint(v)
	old, next, tracked := d.classifySave(v, before)
	if tracked {
		t.replacing++
		d.updateResumeFile(v, func(f *resumeFile) {
			f.DBFilename, f.Snapshots = v.DBFilename, append(old, next)
		})
	}
	t.mu.Unlock()
	err := replace()
	if !tracked {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replacing--
	if t.replacing > 0 {
		return err
	}
	next.Fingerprint = d.rdbFingerprint(v)
	if next.Fingerprint != before {
		_ = d.fs.SyncDir(v.path(".")) // the record must not reach the disk before the rename; the caller syncs again and reports errors
		old = []knownSnapshot{next}
	}
	d.updateResumeFile(v, func(f *resumeFile) { f.Snapshots = old })
	return err
}

// classifySave returns the entries for the present RDB file, if it is known, and for the next one. tracked is false if the record
// must stay as it is. REQUIRES: d.snapshots.mu.
func (d *Dir) classifySave(v Settings, present string) (old []knownSnapshot, next knownSnapshot, tracked bool) {
	t, stamp, record := &d.snapshots, d.aofOnDisk(v).sizes(), d.readResumeFile(resumePath(v)).snapshotRecord
	savesElsewhere := record.DBFilename != "" && record.DBFilename != v.DBFilename
	if stamp == "" || savesElsewhere {
		return nil, next, false
	}
	known, found := record.find(present)
	if found || len(record.Snapshots) == 0 {
		old = []knownSnapshot{{present, known.Supersedes}}
	}
	aofHasGrown := t.idleAOF != "" && t.idleAOF != stamp
	t.sharesAOF = t.sharesAOF || !v.AppendOnly && (aofHasGrown || aof.Locked(v.Dir, v.AppendDirname, v.AppendFilename))
	next.Fingerprint = anyFingerprint
	switch {
	case d.aof.Complete() || t.sharesAOF:
	case d.files.Saver.Changes() != t.loadedChanges:
		next.Supersedes = stamp
	default: // the same data as at the start, as when a server has been started without its configuration by mistake
		next.Supersedes = known.Supersedes
		return old, next, found
	}
	return old, next, true
}

// recordSnapshots replaces the record. REQUIRES: d.snapshots.mu.
func (d *Dir) recordSnapshots(v Settings, known ...knownSnapshot) {
	if d.snapshots.replacing > 0 {
		known = append(known, knownSnapshot{Fingerprint: anyFingerprint})
	}
	d.updateResumeFile(v, func(f *resumeFile) {
		*f = resumeFile{snapshotRecord: snapshotRecord{DBFilename: v.DBFilename, Snapshots: known}}
	})
}
