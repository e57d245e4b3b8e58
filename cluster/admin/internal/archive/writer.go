package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// pendingName holds the manifest until the backup is complete. Creating it also claims the directory.
const pendingName = manifestName + ".tmp"

// Writer creates a backup. The caller sets Time and Shards, stores each shard, and then commits or discards.
type Writer struct{ Archive }

// Create begins a backup in dir, which must be empty or not exist.
func Create(dir string) (*Writer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if files, err := os.ReadDir(dir); err != nil {
		return nil, err
	} else if len(files) > 0 {
		return nil, fmt.Errorf("%s is not empty", dir)
	}
	w := &Writer{Archive{dir: dir, Manifest: Manifest{Format: formatVersion}}}
	_, err := w.write(pendingName, os.O_EXCL, bytes.NewReader(nil))
	return w, err
}

// Store writes the RDB file of shard i. Different shards may be stored concurrently.
func (w *Writer) Store(ctx context.Context, i int, rdb io.Reader) (err error) {
	s, sum := &w.Shards[i], sha256.New()
	s.File = shardFile(i)
	s.Bytes, err = w.write(s.File, os.O_EXCL, io.TeeReader(rdb, io.MultiWriter(sum, meter{ctx, &w.Progress})))
	s.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return err
}

// Commit reads the files back and writes the manifest, which marks the backup as complete.
func (w *Writer) Commit(ctx context.Context) (*Contents, error) {
	c, err := w.survey(ctx)
	if err != nil {
		return nil, err
	}
	for i := range w.Shards {
		w.Shards[i].Keys = c.shards[i].keys
	}
	w.Unassigned = RangesOf(new(w.Uncovered()))
	text, err := json.MarshalIndent(&w.Manifest, "", "  ")
	if err != nil {
		return nil, err
	}
	if _, err := w.write(pendingName, os.O_TRUNC, bytes.NewReader(append(text, '\n'))); err != nil {
		return nil, err
	}
	if err := os.Rename(filepath.Join(w.dir, pendingName), filepath.Join(w.dir, manifestName)); err != nil {
		return nil, err
	}
	dir, err := os.Open(w.dir)
	if err != nil {
		return nil, err
	}
	return c, errors.Join(dir.Sync(), dir.Close())
}

// Discard removes the files of a failed backup, as far as it can.
func (w *Writer) Discard() {
	_ = os.Remove(filepath.Join(w.dir, manifestName))
	for _, s := range w.Shards {
		if s.File != "" {
			_ = os.Remove(filepath.Join(w.dir, s.File))
		}
	}
	_ = os.Remove(filepath.Join(w.dir, pendingName))
}

func (w *Writer) write(name string, flag int, from io.Reader) (int64, error) {
	f, err := os.OpenFile(filepath.Join(w.dir, name), os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(f, from)
	if err == nil {
		err = f.Sync()
	}
	return n, errors.Join(err, f.Close())
}
