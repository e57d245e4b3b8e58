package audit

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// destination takes lines. It is owned by the queue's writer.
type destination interface {
	// write returns the length of the whole lines that it has written.
	write(lines []byte) (int, error)
	close()
}

func wholeLines(written []byte) int { return bytes.LastIndexByte(written, '\n') + 1 }

// stream writes to standard output or to an open file.
type stream struct {
	to   io.Writer
	torn int // the length of the incomplete line at its end
}

func (s *stream) write(lines []byte) (int, error) {
	if s.torn > 0 {
		if _, err := io.WriteString(s.to, "\n"); err != nil {
			return 0, err
		}
	}
	n, err := s.to.Write(lines)
	whole := wholeLines(lines[:n])
	s.torn = n - whole
	return whole, err
}

func (*stream) close() {}

// file appends to the file that has its path now, so that rotation needs no signal.
type file struct {
	path string
	open *os.File // nil if a full disk has prevented its creation
	out  stream   // to open
}

func openFile(path string) (*file, error) {
	f := &file{path: path}
	err := f.reopen()
	if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return nil, err
	}
	return f, nil
}

func (f *file) reopen() error {
	// Without O_NONBLOCK, a named pipe without a reader would block the start.
	const flags = os.O_WRONLY | os.O_APPEND | os.O_CREATE | syscall.O_NONBLOCK
	next, err := os.OpenFile(f.path, flags|os.O_EXCL, 0o600)
	created := err == nil
	if errors.Is(err, fs.ErrExist) {
		_, missing := os.Stat(f.path) // the path may be a symbolic link to a file that was renamed
		created = errors.Is(missing, fs.ErrNotExist)
		next, err = os.OpenFile(f.path, flags, 0o600)
	}
	if err != nil {
		return err
	}
	if created && f.open != nil {
		copyAccess(f.open, next)
	}
	f.close()
	f.open = next
	f.out = stream{to: next}
	return nil
}

// accessControl is the part of a file that copyAccess changes.
type accessControl interface {
	Chown(uid, gid int) error
	Chmod(mode fs.FileMode) error
}

// copyAccess lets the readers of a regular file read its successor. After a failure, the successor is no more readable than before.
func copyAccess(from *os.File, to accessControl) {
	info, err := from.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return
	}
	const keepOwner, groupBits = -1, 0o070
	mode := info.Mode().Perm()
	if status, ok := info.Sys().(*syscall.Stat_t); !ok || to.Chown(keepOwner, int(status.Gid)) != nil {
		mode &^= groupBits
	}
	_ = to.Chmod(mode) // some file systems have no modes
}

// follow opens the path again if it names another file. If that fails, it keeps a renamed file, but not a deleted one.
func (f *file) follow() error {
	if f.open == nil {
		return f.reopen()
	}
	ours, err := f.open.Stat()
	if err != nil {
		return f.reopen()
	}
	if named, err := os.Stat(f.path); err == nil && os.SameFile(ours, named) {
		return nil
	}
	err = f.reopen()
	if status, ok := ours.Sys().(*syscall.Stat_t); ok && status.Nlink > 0 {
		return nil
	}
	return err
}

func (f *file) write(lines []byte) (int, error) {
	if err := f.follow(); err != nil {
		return 0, err
	}
	n, err := f.out.write(lines)
	if f.out.torn > 0 && f.unwrite(int64(f.out.torn)) {
		f.out.torn = 0
	}
	return n, err
}

// unwrite removes the last bytes that it has written, unless another process has written since.
func (f *file) unwrite(n int64) bool {
	end, err := f.open.Seek(0, io.SeekCurrent)
	if err != nil {
		return false
	}
	info, err := f.open.Stat()
	return err == nil && info.Size() == end && f.open.Truncate(end-n) == nil
}

func (f *file) close() {
	if f.open != nil {
		_ = f.open.Close() // the writes have reported their errors
	}
}
