package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
)

// resumePoint is the content of <appendfilename>.resume, which a clean shutdown writes. It allows a partial
// resynchronization only for the very files that it describes, because operators edit and repair AOFs.
type resumePoint struct {
	ID       string         `json:"replid"`
	Offset   int64          `json:"offset"`
	StreamDB int            `json:"db"`
	Files    []fileIdentity `json:"files"`
	Marker   string         `json:"marker,omitempty"`
}

type fileIdentity struct {
	Name     string `json:"name"`
	Size     int64  `json:"size"`
	Modified int64  `json:"mtime_ns"`
}

func resumePointPath(v *Values) string { return v.Path(v.AppendFilename) + ".resume" }

func (n *Node) aofIdentity() (files []fileIdentity, err error) {
	for _, path := range n.aof.Paths() {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		files = append(files, fileIdentity{filepath.Base(path), info.Size(), info.ModTime().UnixNano()})
	}
	return files, nil
}

// saveResumePoint runs at shutdown, after the AOF was made durable up to the journal total flushed.
func (n *Node) saveResumePoint(v *Values, flushed int64) {
	files, err := n.aofIdentity()
	release := n.repl.Quiesce()
	var t store.Txn
	t.BeginAll(n.store, nowMs())
	at, end := n.repl.ResumePosition(), n.repl.Stream.End()
	t.End()
	release()
	if at == nil || end != flushed || n.aof.Waiting() {
		return
	}
	var text []byte
	if err == nil {
		text, err = json.Marshal(resumePoint{at.ID, at.Offset, at.StreamDB, files, at.Marker})
	}
	if err == nil {
		err = os.WriteFile(resumePointPath(v), append(text, '\n'), 0o644) // a torn file does not parse
	}
	if err != nil {
		n.log.Warn("Cannot record the replication position, so the restart will need a full sync: {error}", zap.Error(err))
	}
}

// takeResumePoint runs after the AOF was loaded. It consumes the record of the last shutdown, and returns
// its position if the files have not changed since.
func (n *Node) takeResumePoint(v *Values) *rdb.Replication {
	text, err := os.ReadFile(resumePointPath(v))
	if err != nil {
		return nil
	}
	_ = os.Remove(resumePointPath(v)) // the next write invalidates it in any case
	var p resumePoint
	files, err := n.aofIdentity()
	if err != nil || json.Unmarshal(text, &p) != nil || !slices.Equal(files, p.Files) {
		n.log.Notice("The AOF has changed since the last shutdown, so replication cannot resume from it.")
		return nil
	}
	return &rdb.Replication{ID: p.ID, Offset: p.Offset, StreamDB: p.StreamDB, Marker: p.Marker}
}

// resumeFromAOF tells replication about the loaded AOF, whose annotations end at position at (nil if unknown).
// replayed means that every command in it succeeded.
func (n *Node) resumeFromAOF(v *Values, at *rdb.Replication, replayed, replica bool) {
	if at != nil && v.ClusterEnabled {
		at.Offset = max(at.Offset, n.boot.Recovery.Offset)
	}
	if exact := n.takeResumePoint(v); exact != nil && replayed && n.repl.Resume(*exact, replica) == nil {
		return
	}
	n.repl.SetAncestor(at)
	if at != nil && v.ClusterEnabled {
		n.repl.ResumeOffset(*at)
	}
}
