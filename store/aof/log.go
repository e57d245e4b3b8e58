package aof

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/store/disk"
)

// Log is an incremental file that is being written.
type Log struct {
	// Immutable, but for the name of a temporary file that became a proper one (see Named).
	File File
	Path string

	f      disk.File
	size   int64
	joined []byte // see WriteVector
}

// CreateLog makes an empty file.
func CreateLog(fsys disk.FS, path string, f File) (*Log, error) {
	out, err := fsys.Create(path)
	if err != nil {
		return nil, fmt.Errorf("Can't open the append-only file %s: %w", f.Name, err)
	}
	return newLog(path, f, out, 0), nil
}

// OpenLog opens a file to write behind its end.
func OpenLog(fsys disk.FS, path string, f File) (*Log, error) {
	out, size, err := fsys.Append(path)
	if err != nil {
		return nil, fmt.Errorf("Can't open the append-only file %s: %w", f.Name, err)
	}
	return newLog(path, f, out, size), nil
}

func newLog(path string, f File, out disk.File, size int64) *Log {
	return &Log{File: f, Path: path, f: disk.Uncached(out), size: size}
}

// Size is the length of the file.
func (l *Log) Size() int64 { return l.size }

// Write appends p. When it fails, n bytes of p are in the file for good: 0 if what was written of
// it could be cut off again. Either way the next Write goes on behind them.
func (l *Log) Write(p []byte) (n int, err error) {
	return l.settle(l.f.Write(p))
}

// maxJoinBytes is the size up to which copying the parts of a write costs less than a vectored write.
const maxJoinBytes = 8 << 10

// WriteVector is Write for the concatenation of parts.
func (l *Log) WriteVector(parts [][]byte) (n int, err error) {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	if w, ok := l.f.(disk.VectorWriter); ok && size > maxJoinBytes {
		return l.settle(w.WriteVector(parts))
	}
	if l.joined == nil {
		l.joined = make([]byte, maxJoinBytes)
	}
	joined := slices.Grow(l.joined[:0], size)
	for _, p := range parts {
		joined = append(joined, p...)
	}
	return l.Write(joined)
}

// settle accounts for a write, and tries to undo one that failed.
func (l *Log) settle(n int, err error) (int, error) {
	if err == nil {
		l.size += int64(n)
		return n, nil
	}
	if n == 0 {
		return 0, err
	}
	if cut := l.f.Truncate(l.size); cut != nil {
		l.size += int64(n)
		return n, err
	}
	return 0, err
}

// Sync makes what was written before durable.
func (l *Log) Sync() error { return l.f.Sync() }

// Close closes the file without syncing it.
func (l *Log) Close() error { return l.f.Close() }
