package datadir

import (
	"bytes"
	"encoding/json"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/rdb"
)

// resumeFile is the content of <appendfilename>.resume. Releases 0.3.0 to 0.11.0 delete that file when they load the AOF, and so
// discard a snapshotRecord that they would not keep current.
type resumeFile struct {
	resumePoint
	snapshotRecord
}

// resumePoint is written by a clean shutdown. It allows a partial
// resynchronization only for the very files that it describes, because operators edit and repair AOFs.
type resumePoint struct {
	ID       string   `json:"replid,omitempty"`
	Offset   int64    `json:"offset,omitempty"`
	StreamDB int      `json:"db,omitempty"`
	Files    identity `json:"files,omitempty"`
	Marker   string   `json:"marker,omitempty"`
}

const resumeSuffix = ".resume"

func resumePath(v Settings) string { return v.path(v.AppendFilename) + resumeSuffix }

// about returns the record if it describes the RDB file of v.
func (f resumeFile) about(v Settings) snapshotRecord {
	if f.DBFilename != v.DBFilename {
		return snapshotRecord{}
	}
	return f.snapshotRecord
}

// readResumeFile returns the zero value for a missing or torn file.
func (d *Dir) readResumeFile(path string) (f resumeFile) {
	if text, err := d.fs.readFile(path); err != nil || json.Unmarshal(text, &f) != nil {
		return resumeFile{}
	}
	return f
}

// updateResumeFile removes the file if it cannot be written, because that needs no disk space. REQUIRES: d.snapshots.mu.
func (d *Dir) updateResumeFile(v Settings, change func(*resumeFile)) {
	path := resumePath(v)
	f := d.readResumeFile(path)
	before, _ := json.Marshal(f) // these types always encode
	change(&f)
	after, _ := json.Marshal(f)
	if bytes.Equal(before, after) {
		return
	}
	if err := d.fs.replaceDurably(path, string(after)+"\n"); err != nil {
		_ = d.fs.removeDurably(path) // a directory that refuses this also refuses the save
		d.log.Warn("Cannot write {file}, so the next start may need a full sync, and cannot notice a replaced RDB file: {error}",
			zap.String("file", path), zap.Error(err))
	}
}

// SaveResumePoint runs at shutdown, after the AOF was made durable. at is its position, or nil if that is unknown.
func (d *Dir) SaveResumePoint(at *rdb.Replication) {
	v := d.settings()
	files, _, err := d.identify(v)
	if err != nil || d.aof.Waiting() {
		return
	}
	d.snapshots.mu.Lock()
	defer d.snapshots.mu.Unlock()
	d.updateResumeFile(v, func(f *resumeFile) {
		f.Stopped = files.sizes()
		if at != nil {
			f.resumePoint = resumePoint{at.ID, at.Offset, at.StreamDB, files, at.Marker}
		}
	})
}

// ResumePoint runs after the AOF was loaded. It returns the position of the last shutdown if the files have not changed since.
// OpenAOF discards that position.
func (d *Dir) ResumePoint() *rdb.Replication {
	v := d.settings()
	p := d.readResumeFile(resumePath(v)).resumePoint
	if p.Files == nil {
		return nil
	}
	if files, _, err := d.identify(v); err != nil || !files.equal(p.Files) {
		d.log.Notice("The AOF has changed since the last shutdown, so replication cannot resume from it.")
		return nil
	}
	return &rdb.Replication{ID: p.ID, Offset: p.Offset, StreamDB: p.StreamDB, Marker: p.Marker}
}
