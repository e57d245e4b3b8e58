package repl

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"slices"
	"sort"
	"sync"

	"github.com/sextantdb/sextant/store/filesys"
)

// queueFile is a temporary file of a diskQueue. Closing it frees its space.
type queueFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// A diskQueue starts a new file when the last one has 1/segmentShare of its bytes, and at least minSegment. That bounds both the
// open files and the space of bytes that have been discarded.
const (
	minSegment   = 4 << 20
	segmentShare = 16
)

var errNotQueued = errors.New("the bytes are no longer on disk")

// diskQueue stores a contiguous range of a byte stream in temporary files, and verifies what it reads back. It holds the
// journal's tail and the spill of a snapshot. One goroutine appends and discards; any may read.
type diskQueue struct {
	create func() (queueFile, error) // immutable

	mu       sync.Mutex // never held during I/O
	segments []*segment // written under mu by the appending goroutine, as are their fields
}

// segment is a file with the bytes [start, end).
type segment struct {
	file       queueFile
	start, end int64
	frames     []frame
}

// frame describes the bytes of one append.
type frame struct {
	end       int64
	size, crc uint32
}

// span returns the range that occupies the disk.
func (q *diskQueue) span() (start, end int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.segments) == 0 {
		return 0, 0
	}
	return q.segments[0].start, q.segments[len(q.segments)-1].end
}

func (q *diskQueue) size() int64 {
	start, end := q.span()
	return end - start
}

// append stores parts at position at. Unless that is the end of the queue, they replace its content.
func (q *diskQueue) append(at int64, parts [][]byte) error {
	if _, end := q.span(); at != end {
		q.clear()
	}
	if n := len(q.segments); n == 0 || at-q.segments[n-1].start >= max(minSegment, q.size()/segmentShare) {
		file, err := q.create()
		if err != nil {
			return err
		}
		q.mu.Lock()
		q.segments = append(q.segments, &segment{file: file, start: at, end: at})
		q.mu.Unlock()
	}
	last, f := q.segments[len(q.segments)-1], frame{end: at}
	for _, p := range parts {
		if _, err := last.file.WriteAt(p, f.end-last.start); err != nil {
			return err
		}
		f = frame{end: f.end + int64(len(p)), size: f.size + uint32(len(p)), crc: crc32.Update(f.crc, crc32.IEEETable, p)}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	last.frames, last.end = append(last.frames, f), f.end
	return nil
}

// read returns the bytes from pos to the end of their frame. It reuses or grows buf.
func (q *diskQueue) read(pos int64, buf *[]byte) ([]byte, error) {
	q.mu.Lock()
	i := slices.IndexFunc(q.segments, func(s *segment) bool { return s.start <= pos && pos < s.end })
	if i < 0 {
		q.mu.Unlock()
		return nil, errNotQueued
	}
	s := *q.segments[i]
	q.mu.Unlock()
	f := s.frames[sort.Search(len(s.frames), func(i int) bool { return s.frames[i].end > pos })]
	start := f.end - int64(f.size)
	*buf = slices.Grow((*buf)[:0], int(f.size))[:f.size]
	if _, err := s.file.ReadAt(*buf, start-s.start); err != nil {
		return nil, err
	}
	if crc32.ChecksumIEEE(*buf) != f.crc {
		return nil, fmt.Errorf("checksum mismatch at offset %d", start)
	}
	return (*buf)[pos-start:], nil
}

// discard frees the files that end at or before pos.
func (q *diskQueue) discard(pos int64) {
	for len(q.segments) > 0 && q.segments[0].end <= pos {
		_ = q.segments[0].file.Close() // its content is not needed
		q.mu.Lock()
		q.segments = slices.Delete(q.segments, 0, 1)
		q.mu.Unlock()
	}
}

func (q *diskQueue) clear() {
	_, end := q.span()
	q.discard(end)
}

// createQueueFile opens a file without a name in the data directory.
func (e *primarySide) createQueueFile(purpose string) (queueFile, error) {
	f, err := createRDB(e.disk, e.opts.Load(), purpose, false)
	if err != nil {
		return nil, err
	}
	return f.RandomFile, nil
}

// diskReserve is the space that queues always leave free, or a tenth of a smaller disk.
const diskReserve = 1 << 30

var errDiskReserve = errors.New("the disk is nearly full")

// diskSpace describes the file system of the data directory.
type diskSpace struct {
	spare    int64 // free bytes beyond the reserve; may be negative
	inMemory bool
}

func measureDisk(dir string) (diskSpace, error) {
	space, err := filesys.Measure(filepath.Clean(dir))
	if err != nil {
		return diskSpace{}, err
	}
	return diskSpace{spare: space.Free - min(diskReserve, space.Total/10), inMemory: space.InMemory}, nil
}
