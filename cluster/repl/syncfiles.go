package repl

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

// SyncFiles connects a replica's full syncs to its data files. Only the link's goroutine calls it.
type SyncFiles interface {
	// WantsBase reports whether a received file should also become the base of the append-only file.
	WantsBase() bool
	// AdoptBase has the contract of persist.AOF.AdoptBase.
	AdoptBase(path string, install func(cut func()) error) error
	// CanReload reports whether the data files should be reloaded after a sync has emptied memory and failed.
	CanReload() bool
	// Reload calls discard, loads those files and passes their position to loaded, while it keeps clients out.
	// After an error the data set is empty.
	Reload(ctx context.Context, discard func(), loaded func(rdb.Replication)) error
}

// receivedFile is an RDB file that a full sync has stored but not installed, with the position of the older data in memory.
type receivedFile struct {
	path, id string
	offset   int64
}

func (e *replicaSide) receivedAt(path string) receivedFile {
	h, offset := e.Stream.History()
	return receivedFile{path, h.ID, offset}
}

// FileAhead reports whether a full sync has stored an RDB file that supersedes the data in memory, so that no automatic save may
// replace it. That ends when the file is installed or rejected, or when a promotion or a partial sync continues the data in memory.
func (e *Engine) FileAhead() bool {
	f := e.data.get().received
	return f != nil && e.IsReplica() && *f == e.asReplica.receivedAt(e.opts.Load().RDBPath)
}

// tempLink returns a temporary hard link to path, or "" if there is no such file or it cannot be linked.
func tempLink(d disk.FS, o *Options, purpose, path string) string {
	name := freeTempName(d, o, purpose)
	if d.Link(path, name) != nil {
		return ""
	}
	return name
}

// pendingBase is a copy of a full sync's snapshot that is written during the load, to become the AOF's base.
type pendingBase interface {
	// await returns the name of the complete and synced copy of the loaded snapshot, or "" if it has failed or ctx has ended.
	await(ctx context.Context, loaded rdbSummary) string
	// close stops the copy, and removes it unless the AOF has adopted it.
	close()
}

// baseTee writes a snapshot to a file while the replica loads it from the socket, so that the file can become the AOF's
// base. Under appendfsync always, an AOF rewrite after the load is not enough: the node could be promoted and
// acknowledge writes before the rewrite ends. Owned by the link's goroutine.
type baseTee struct {
	e    *replicaSide
	at   rdb.Replication // as the primary announced it
	file *rdbFile        // nil if it could not be created
	err  error
}

func (e *replicaSide) startBaseTee(at rdb.Replication) *baseTee {
	file, err := createRDB(e.disk, e.opts.Load(), "sync-base", true)
	return &baseTee{e: e, at: at, file: file, err: err}
}

// Write never fails, because the load does not need the disk.
func (t *baseTee) Write(p []byte) (int, error) {
	if t.err == nil {
		_, t.err = t.file.Write(p)
		if t.err != nil {
			t.close() // the disk may be full
		}
	}
	return len(p), nil
}

func (t *baseTee) await(_ context.Context, loaded rdbSummary) string {
	if loaded.at.ID != t.at.ID || loaded.at.Offset != t.at.Offset {
		return ""
	}
	if t.err == nil {
		t.err = cmp.Or(t.file.Truncate(loaded.length), t.file.Sync()) // the parser has also read the end mark
	}
	if t.err != nil {
		t.e.warn(EvLoad, "Cannot store the received snapshot for the AOF, which will be rewritten instead: %v", t.err)
		return ""
	}
	return t.file.temp
}

func (t *baseTee) close() {
	if t.file != nil {
		_ = t.file.Close() // await has synced a file that is used
		removeLink(t.e.disk, t.file.temp)
	}
}

// baseCopy is a run of copyForBase beside the load.
type baseCopy struct {
	disk   disk.FS            // immutable
	cancel context.CancelFunc // immutable
	done   chan struct{}      // immutable
	name   string             // owned by the copying goroutine until done is closed; "" after a failure
}

// startBaseCopy starts a copy that outlives the link, as a load in place does. The caller must close it before it closes received.
func (e *replicaSide) startBaseCopy(o *Options, received *rdbFile, was disk.Info) *baseCopy {
	ctx, cancel := context.WithCancel(e.lifetime)
	c := &baseCopy{disk: e.disk, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		var err error
		if c.name, err = copyForBase(ctx, o, received, was); err != nil && ctx.Err() == nil {
			e.warn(EvLoad, "Cannot copy the received file for the AOF, which will be rewritten instead: %v", err)
		}
	}()
	return c
}

func (c *baseCopy) await(ctx context.Context, _ rdbSummary) string {
	select {
	case <-c.done:
		return c.name
	case <-ctx.Done():
		return ""
	}
}

func (c *baseCopy) close() {
	c.cancel()
	<-c.done
	removeLink(c.disk, c.name)
}

// copyForBase returns the name of a synced copy of the received file. A hard link would be unsafe: backup jobs
// overwrite the RDB file in place, and the AOF's commands would then be replayed on other data. For the same reason,
// the copy fails if the file's size or modification time differs from that in was.
func copyForBase(ctx context.Context, o *Options, received *rdbFile, was disk.Info) (name string, _ error) {
	base, err := createRDB(received.disk, o, "sync-base", true)
	if err != nil {
		return "", err
	}
	const stepBytes = 4 << 20 // between two checks of ctx
	from := io.NewSectionReader(received, 0, math.MaxInt64)
	for err == nil {
		if err = ctx.Err(); err == nil {
			_, err = io.CopyN(base.out, from, stepBytes)
		}
	}
	if errors.Is(err, io.EOF) {
		err = cmp.Or(checkUnchanged(received, was), base.Sync())
	}
	if err = cmp.Or(err, base.Close()); err != nil {
		_ = base.unname() // the next start removes it otherwise
		return "", err
	}
	return base.temp, nil
}

func checkUnchanged(f *rdbFile, was disk.Info) error {
	now, err := f.Info()
	if err == nil && (now.Size != was.Size || now.Modified != was.Modified) {
		return errors.New("another program has overwritten the RDB file")
	}
	return err
}

// removeLink removes the result of tempLink or copyForBase, unless it has been renamed.
func removeLink(d disk.FS, name string) {
	if name != "" {
		_ = d.Remove(name)
	}
}

// restoreFile renames old back to path, unless a save has already replaced the rejected file there.
func (l *link) restoreFile(rejected *rdbFile, old, path string) {
	err := l.e.storage.Supersede(func() error {
		received, err := rejected.Info()
		if err != nil {
			return err
		}
		if current, err := l.e.disk.Stat(path); err != nil || !received.SameFile(current) {
			return err
		}
		return l.e.disk.Rename(old, path)
	})
	if err == nil {
		err = syncName(l.e.disk, path)
	}
	if err != nil {
		l.e.warn(EvLoad, "Cannot restore the previous RDB file: %v", err)
	}
}

// abandonInPlace discards a failed load that has replaced the old data, and reloads the data files if possible.
func (e *replicaSide) abandonInPlace(ds Dataset) {
	if !e.data.get().flushed || e.lifetime.Err() != nil || e.deps.Files == nil || !e.deps.Files.CanReload() {
		ds.Discard()
		return
	}
	e.warn(EvLoad, "The full sync failed after the old data was flushed. Reloading the data files.")
	if err := e.deps.Files.Reload(e.lifetime, ds.Discard, e.reloaded); err != nil {
		e.warn(EvLoad, "Cannot reload the data files: %v", err)
	}
}

// reloaded restores the marker and offset of data that was reloaded from the files, so that elections can rank it. It
// takes a new replication ID, so the next sync is a full one.
func (e *replicaSide) reloaded(at rdb.Replication) {
	id := e.newID()
	defer e.Stream.Quiesce()()
	e.storage.Exclusive(func() {
		e.Stream.ResetMarked(journal.History{ID: id, ID2: journal.NoID, Second: -1}, at.Offset, e.parseMarker(at.Marker).ClosedAt(at.Offset), true)
		e.mu.Lock()
		defer e.mu.Unlock()
		e.data.revert(loadedPosition{at: at, id: id, offset: at.Offset})
	})
}
