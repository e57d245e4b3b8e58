package audit

import (
	"bytes"
	"errors"
	"io"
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
	next, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return err
	}
	f.close()
	f.open = next
	f.out = stream{to: next}
	return nil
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
