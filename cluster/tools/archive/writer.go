package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"time"
)

// discardTimeout bounds the cleanup after a failure, whose cause may be the storage.
const discardTimeout = 10 * time.Second

// Writer creates a backup. The caller sets Time and Shards, stores each shard, and then commits or discards.
type Writer struct {
	Archive
	claim      string // the file that reserves the directory until the backup is complete
	suffix     string // of the Codec
	writes     File   // see StoreWrites
	committing bool   // the manifest may exist
}

// Create begins a backup in a directory that is empty or does not exist.
func Create(ctx context.Context, at Location) (*Writer, error) {
	if err := at.CheckEmpty(ctx); err != nil {
		return nil, err
	}
	w := &Writer{Archive: Archive{at: at, Manifest: Manifest{Format: plainFormat}}, claim: "pending-" + rand.Text()}
	if at.Codec != nil && at.Codec.Suffix() != "" {
		w.Format, w.suffix = encodedFormat, at.Codec.Suffix()
	}
	// Not every object store has conditional writes. Of two concurrent writers, at least one lists the other's claim.
	err := at.storage().Put(ctx, at.join(w.claim), bytes.NewReader(nil))
	if err == nil {
		err = at.checkFiles(ctx, 1)
	}
	if err != nil {
		w.Discard(ctx)
		return nil, err
	}
	return w, nil
}

// Store writes the RDB file of shard i. Different shards may be stored concurrently.
func (w *Writer) Store(ctx context.Context, i int, rdb io.Reader) error {
	f, err := w.write(ctx, shardFile(i), rdb)
	s := &w.Shards[i]
	s.File, s.Bytes, s.SHA256 = f.Name, f.Bytes, f.SHA256
	return err
}

// write encodes and stores a file. After an error, a read of from may still be pending.
func (w *Writer) write(ctx context.Context, name string, from io.Reader) (File, error) {
	stored := from
	if w.suffix != "" {
		out, in := io.Pipe()
		defer func() { _ = out.Close() }()
		go func() { in.CloseWithError(w.at.Codec.Encode(in, from)) }()
		name, stored = name+w.suffix, out
	}
	m := w.newMeter(ctx)
	err := w.at.storage().Put(ctx, w.at.join(name), io.TeeReader(stored, m))
	return m.file(name), err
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
	w.committing = true
	if err := w.at.storage().Put(ctx, w.at.join(manifestName), bytes.NewReader(append(text, '\n'))); err != nil {
		return nil, err
	}
	_ = w.at.storage().Delete(ctx, w.at.join(w.claim)) // readers ignore it, and a bucket may forbid deletions
	return c, nil
}

// Discard removes the files of a failed backup, even if ctx has ended. It stops at the first failure, so that a remaining
// manifest has all its files, and the claim keeps the directory visible to Prune.
func (w *Writer) Discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	var names []string
	if w.committing {
		names = append(names, manifestName)
	}
	for _, s := range w.Shards {
		names = append(names, s.File)
	}
	for _, name := range append(names, w.Shared.Name, w.writes.Name, w.claim) {
		if name != "" && w.at.storage().Delete(ctx, w.at.join(name)) != nil {
			return
		}
	}
}
