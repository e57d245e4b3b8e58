package diskhealth

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/sextantdb/sextant/store/disk"
)

// prober overwrites and syncs one block of a file that has no name. That allocates no block, and leaves nothing in the directory.
type prober struct {
	dir   string
	file  *os.File // nil before the first probe, and after an error
	block [512]byte
}

func (p *prober) probe(dir string) error {
	if p.file == nil || p.dir != dir {
		if err := p.open(dir); err != nil {
			return err
		}
	}
	p.block[0]++ // some file systems skip a write that changes nothing
	_, err := p.file.WriteAt(p.block[:], 0)
	if err == nil {
		err = disk.Datasync(p.file)
	}
	if err != nil {
		p.close()
	}
	return err
}

func (p *prober) open(dir string) error {
	p.close()
	path := filepath.Join(dir, fmt.Sprintf("temp-probe-%d", os.Getpid()))
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	p.dir, p.file = dir, file
	return os.Remove(path)
}

func (p *prober) close() {
	if p.file != nil {
		_ = p.file.Close() // its content does not matter
		p.file = nil
	}
}
