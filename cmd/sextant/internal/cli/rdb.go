package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/sextantdb/sextant/cluster/tools/follow"
)

// SaveRDB writes a snapshot of the server to path, or to the output if path is "-". It replaces a regular file only after a
// complete transfer.
func (s *Session) SaveRDB(ctx context.Context, path string) error {
	var size int64
	receive := func(w io.Writer) (err error) {
		size, err = s.receiveSnapshot(ctx, w)
		return err
	}
	var err error
	if path == "-" {
		err = receive(s.out)
	} else {
		err = replaceFile(path, receive)
	}
	if err != nil {
		return fmt.Errorf("No snapshot was saved: %w", cmp.Or(ctx.Err(), err))
	}
	fmt.Fprintf(s.errOut, "Transfer finished with success after %d bytes\n", size)
	return nil
}

func (s *Session) receiveSnapshot(ctx context.Context, w io.Writer) (int64, error) {
	defer s.Close()
	if err := s.connect(ctx); err != nil {
		return 0, err
	}
	return follow.CopySnapshot(ctx, s.conn, w)
}

// replaceFile writes a temporary file and renames it to path. It writes directly to a device or a pipe.
func replaceFile(path string, write func(io.Writer) error) error {
	old, statErr := os.Stat(path)
	if statErr == nil && !old.Mode().IsRegular() {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return cmp.Or(write(f), f.Close())
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	mode := os.FileMode(0o644)
	if statErr == nil {
		mode = old.Mode().Perm()
	}
	f, err := os.OpenFile(path+".tmp-"+rand.Text(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := cmp.Or(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
