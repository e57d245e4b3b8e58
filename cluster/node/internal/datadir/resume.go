package datadir

import (
	"encoding/json"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/rdb"
)

// resumePoint is the content of <appendfilename>.resume, which a clean shutdown writes. It allows a partial
// resynchronization only for the very files that it describes, because operators edit and repair AOFs.
type resumePoint struct {
	ID       string   `json:"replid"`
	Offset   int64    `json:"offset"`
	StreamDB int      `json:"db"`
	Files    identity `json:"files"`
	Marker   string   `json:"marker,omitempty"`
}

func resumePointPath(v Settings) string { return v.path(v.AppendFilename) + ".resume" }

// SaveResumePoint runs at shutdown, after the AOF was made durable up to at.
func (d *Dir) SaveResumePoint(at rdb.Replication) {
	if d.aof.Waiting() {
		return
	}
	v := d.settings()
	files, _, err := d.identify(v)
	var text []byte
	if err == nil {
		text, err = json.Marshal(resumePoint{at.ID, at.Offset, at.StreamDB, files, at.Marker})
	}
	if err == nil {
		err = d.fs.writeUnsynced(resumePointPath(v), append(text, '\n')) // a torn file does not parse
	}
	if err != nil {
		d.log.Warn("Cannot record the replication position, so the restart will need a full sync: {error}", zap.Error(err))
	}
}

// TakeResumePoint runs after the AOF was loaded. It consumes the record of the last shutdown, and returns
// its position if the files have not changed since.
func (d *Dir) TakeResumePoint() *rdb.Replication {
	v := d.settings()
	text, err := d.fs.readFile(resumePointPath(v))
	if err != nil {
		return nil
	}
	_ = d.fs.removeDurably(resumePointPath(v)) // the next write invalidates it in any case
	var p resumePoint
	files, _, err := d.identify(v)
	if err != nil || json.Unmarshal(text, &p) != nil || !files.equal(p.Files) {
		d.log.Notice("The AOF has changed since the last shutdown, so replication cannot resume from it.")
		return nil
	}
	return &rdb.Replication{ID: p.ID, Offset: p.Offset, StreamDB: p.StreamDB, Marker: p.Marker}
}
