package persist

import (
	"bufio"
	"fmt"
	"io"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/rdb"
)

// keyedLog returns the file to append to at startup and its key, or 0 if it has none yet. REQUIRES: dirMu.
func (a *AOF) keyedLog(log *aof.Log, st AOFSettings) (*aof.Log, aof.Key) {
	if log.Size() == 0 || !st.RecordChecksums {
		return log, 0
	}
	key, err := aof.Source{FS: a.o.FS, Path: log.Path, Size: log.Size()}.Key()
	if err != nil || key != 0 || !st.KeyAtStart {
		return log, key
	}
	next, err := a.dir.NewIncr()
	if err != nil {
		a.o.Listener(AOFProblem{Err: err})
		return log, 0
	}
	_ = log.Close() // OpenLast has synced it
	a.o.Listener(AOFIncrCreated{Name: next.File.Name, When: "on server start"})
	return next, 0
}

// beginChecksums queues the key line that precedes a session's first write to a file.
func (s *session) beginChecksums() {
	if s.key == 0 {
		s.key = aof.NewKey()
	}
	s.head = s.sum.Begin(s.head, s.key, s.log.Size()+int64(len(s.head)))
}

// writeRecords writes size journal bytes, given in parts, and returns how many of them are in the file. If they end on a
// unit boundary (whole), the same write carries the checksum line. REQUIRES: head is empty.
func (s *session) writeRecords(parts [][]byte, size int, whole bool) (int, error) {
	sum, anchored := s.sum, s.anchored
	for _, p := range parts {
		s.sum.Add(p)
	}
	s.trailer = s.trailer[:0]
	if whole && sum.Active() {
		at := s.position
		if !at.Local {
			at.Offset += int64(size)
		}
		s.trailer = s.appendTrailer(s.trailer, size, at)
	}
	n, err := s.log.WriteVector(append(parts, s.trailer))
	s.a.space.grown(s.a.size.Add(int64(n)))
	if n >= size {
		s.head = append(s.head, s.trailer[n-size:]...) // the unwritten part of the trailer
		return size, err
	}
	s.sum, s.anchored = sum, anchored
	left := n
	for _, p := range parts {
		p = p[:min(len(p), left)]
		s.sum.Add(p)
		left -= len(p)
	}
	return n, err
}

// appendTrailer appends to b the checksum line that follows the given number of unwritten bytes. At intervals it also repeats
// the position at.
func (s *session) appendTrailer(b []byte, unwritten int, at aof.Position) []byte {
	size := s.log.Size() + int64(unwritten)
	if at.ID == "" || !s.sum.Active() || size-s.anchored < aof.AnchorBytes {
		return s.sum.Seal(b)
	}
	s.anchored = size
	return s.sum.Anchor(b, at)
}

// writeTrailer covers the bytes that have no checksum yet. REQUIRES: the file ends on a unit boundary.
func (s *session) writeTrailer() error {
	s.head = s.appendTrailer(s.head, len(s.head), s.position)
	return s.writeHead()
}

// seal is writeTrailer with the session's error handling. It reports whether the write succeeded.
func (s *session) seal() bool {
	if err := s.writeTrailer(); err != nil {
		s.writeFailed(err)
		return false
	}
	s.writeRecovered()
	return true
}

// summedFile computes the checksums of a base file of commands.
type summedFile struct {
	out      io.Writer
	sum      aof.Summer
	unsealed int   // bytes since the last checksum line
	err      error // of the first failed write
}

func (f *summedFile) Write(p []byte) (int, error) {
	f.sum.Add(p)
	f.unsealed += len(p)
	return len(p), f.put(p)
}

// put writes bytes that sum already covers.
func (f *summedFile) put(p []byte) error {
	if f.err == nil && len(p) > 0 {
		_, f.err = f.out.Write(p)
	}
	return f.err
}

// newCommandWriter starts a base file. ts is its timestamp annotation, or 0 for none.
func newCommandWriter(out io.Writer, ts int64, checksums bool) *commandWriter {
	w := &commandWriter{file: summedFile{out: out}, db: -1}
	w.out = bufio.NewWriterSize(&w.file, 256<<10)
	var head []byte
	if ts != 0 {
		head = fmt.Appendf(head, "#TS:%d\r\n", ts)
	}
	if checksums {
		head = w.file.sum.Begin(head, aof.NewKey(), int64(len(head)))
	}
	_ = w.file.put(head) // finish returns the error
	return w
}

// sealIfDue writes a checksum line between two commands, about once per buffer.
func (w *commandWriter) sealIfDue() {
	if w.file.unsealed > 0 && w.file.sum.Active() && w.out.Flush() == nil {
		_ = w.file.put(w.file.sum.Seal(nil)) // finish returns the error
		w.file.unsealed = 0
	}
}

// finish ends the file with its position, if it has one, and the last checksum line.
func (w *commandWriter) finish(at *rdb.Replication) error {
	if err := w.out.Flush(); err != nil {
		return err
	}
	if at == nil {
		return w.file.put(w.file.sum.Seal(nil))
	}
	return w.file.put(w.file.sum.Anchor(nil, aof.Position{ID: at.ID, Offset: at.Offset, Local: true, Marker: at.Marker}))
}
