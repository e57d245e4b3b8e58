package archive

import (
	"bytes"
	"io"
	"os"
)

// spoolMemory is the size beyond which a body moves to a temporary file. Only a tick with very large writes exceeds it.
const spoolMemory = 24 << 20

// spool holds the body of a log object as it is stored, so a temporary file is encrypted if the archive is.
type spool struct {
	memory []byte
	file   *os.File
	size   int64
}

// CheckTempDir returns an error if a body cannot move to a temporary file.
func CheckTempDir() error {
	var s spool
	defer s.close()
	return s.spill()
}

func (s *spool) Write(p []byte) (int, error) {
	s.size += int64(len(p))
	if s.size <= spoolMemory {
		s.memory = append(s.memory, p...)
		return len(p), nil
	}
	if err := s.spill(); err != nil {
		return 0, err
	}
	return s.file.Write(p)
}

func (s *spool) spill() error {
	if s.file != nil {
		return nil
	}
	f, err := os.CreateTemp("", "sextant-log-")
	if err != nil {
		return err
	}
	_ = os.Remove(f.Name()) // a killed tool leaves nothing behind
	if _, err := f.Write(s.memory); err != nil {
		_ = f.Close()
		return err
	}
	s.file, s.memory = f, nil
	return nil
}

func (s *spool) reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.memory)
	}
	return io.NewSectionReader(s.file, 0, s.size)
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close()
	}
	*s = spool{}
}
