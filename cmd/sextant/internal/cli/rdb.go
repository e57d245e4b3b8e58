package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/sextantdb/sextant/store/rdb"
)

// syncSilence ends a transfer from a server that sends neither data nor keepalives.
const syncSilence = 5 * time.Minute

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
	// A server that refuses one of these options can still send the snapshot.
	for _, option := range [][]string{{"REPLCONF", "capa", "eof"}, {"REPLCONF", "rdb-only", "1"}, {"REPLCONF", "version", rdb.ReadsValkey}} {
		if _, err := s.roundTrip(ctx, option); err != nil {
			return 0, err
		}
	}
	conn := s.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	conn.SetIOTimeout(syncSilence)
	if _, err := conn.StartFullSync(ctx); err != nil {
		return 0, err
	}
	_, body, err := conn.ReceiveBulk(nil)
	if err != nil {
		return 0, err
	}
	return io.Copy(w, body)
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
