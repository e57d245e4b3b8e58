package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/admin/internal/archive"
	"github.com/sextantdb/sextant/resp"
)

// BackupOptions bound a backup's effect on clients.
type BackupOptions struct {
	MaxPause time.Duration // the longest write pause; 0 means DefaultMaxPause
	Wait     time.Duration // how long to retry while the cluster is not ready for a snapshot; 0 means not at all
}

// DefaultMaxPause is the default of BackupOptions.MaxPause.
const DefaultMaxPause = 500 * time.Millisecond

// BackupInfo describes a verified backup.
type BackupInfo struct {
	Time      time.Time `json:"time,omitzero"` // zero for a backup by another tool
	Shards    int       `json:"shards"`
	Keys      int64     `json:"keys"`
	Libraries int       `json:"libraries"`
	Bytes     int64     `json:"bytes"`
	PauseMs   float64   `json:"pause_ms,omitempty"` // set by Backup only
	Warnings  []string  `json:"warnings,omitempty"`
}

// Backup writes a snapshot of all shards, taken at one point in time, to the directory dir.
func Backup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (BackupInfo, error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return BackupInfo{}, err
	}
	w, err := archive.Create(dir)
	if err != nil {
		return BackupInfo{}, Errorf(directoryAdvice, "%v", err)
	}
	info, err := s.backup(ctx, c, w, o)
	if err != nil {
		w.Discard()
		return info, Errorf("No backup was written. See sextant cluster check and the logs of the nodes.", "%v", err)
	}
	return info, nil
}

const directoryAdvice = "Name a new or empty directory that you can write to."

// PreviewBackup describes what Backup would do, without pausing writes or creating a file.
func PreviewBackup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (steps []string, err error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	if files, err := os.ReadDir(dir); len(files) > 0 {
		return nil, Errorf(directoryAdvice, "%s is not empty", dir)
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, Errorf(directoryAdvice, "%v", err)
	}
	steps = []string{fmt.Sprintf("pause writes for at most %v", cmp.Or(o.MaxPause, DefaultMaxPause))}
	for i := range c.nodes {
		switch n := &c.nodes[i]; {
		case n.Slots.Empty():
		case c.reachable(n.ID):
			steps = append(steps, fmt.Sprintf("%s: save slots %s in %s", n.Addr(), n.Slots.Brief(), dir))
		default:
			return nil, Errorf(listAdvice, "primary %s is unreachable", n.Addr())
		}
	}
	return steps, nil
}

func (s *session) backup(ctx context.Context, c *cluster, w *archive.Writer, o BackupOptions) (BackupInfo, error) {
	snap, err := s.snapshotWithRetry(ctx, c, o)
	if err != nil {
		return BackupInfo{}, err
	}
	w.Time, w.Shards = snap.time, snap.shards
	if err := s.download(ctx, snap, w); err != nil {
		return BackupInfo{}, err
	}
	contents, err := s.verify(ctx, &w.Archive, w.Commit)
	if err != nil {
		return BackupInfo{}, err
	}
	info := describeBackup(&w.Archive, contents)
	info.PauseMs = float64(snap.pause.Microseconds()) / 1000
	return info, nil
}

// pauseBackoff times the length of a failed attempt's pause passes before the next attempt, so that retries cannot starve writers.
const pauseBackoff = 20

func (s *session) snapshotWithRetry(ctx context.Context, c *cluster, o BackupOptions) (*snapshot, error) {
	for end := time.Now().Add(o.Wait); ; {
		snap := s.newSnapshot(c)
		err := snap.take(ctx, cmp.Or(o.MaxPause, DefaultMaxPause))
		if err == nil {
			return snap, nil
		}
		snap.close()
		if code := errorCode(err); code == resp.NoPerm || code == "ERR" || !time.Now().Before(end) {
			return nil, err
		}
		s.progress(fmt.Sprintf("waiting for a snapshot (%v)", err), 0, len(snap.control))
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(max(4*pollInterval, pauseBackoff*snap.pause)):
		}
		if next, err := s.refresh(ctx, c, 0); err == nil {
			c = next
		}
	}
}

// download receives all shards at once, because a node keeps old values in memory for as long as its snapshot is open.
func (s *session) download(ctx context.Context, snap *snapshot, w *archive.Writer) error {
	defer snap.close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var done atomic.Int32
	report := func() {
		s.progress(fmt.Sprintf("receiving shards (%d MiB)", mebibytes(w.Progress.Load())), int(done.Load()), len(snap.streams))
	}
	return reporting(report, func() error {
		err := onAll(snap.streams, func(i int, r *remote) error {
			conn := r.conn
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			conn.SetIOTimeout(stallTimeout)
			_, body, err := conn.ReceiveBulk(nil)
			if err == nil {
				err = w.Store(ctx, i, body)
			}
			if err != nil {
				cancel(fmt.Errorf("copying the snapshot of %s: %w", r.addr, err))
			}
			done.Add(1)
			return err
		})
		return cmp.Or(context.Cause(ctx), err)
	})
}

func mebibytes(bytes int64) int { return int((bytes + 1<<20 - 1) >> 20) }

// verify runs a pass over the files of a with progress reports.
func (s *session) verify(ctx context.Context, a *archive.Archive, pass func(context.Context) (*archive.Contents, error)) (c *archive.Contents, err error) {
	a.Progress.Store(0)
	total := mebibytes(a.Size())
	err = reporting(func() { s.progress("verifying MiB", mebibytes(a.Progress.Load()), total) }, func() (err error) {
		c, err = pass(ctx)
		return err
	})
	return c, err
}

// VerifyBackup checks the backup at path without contacting a cluster.
func VerifyBackup(ctx context.Context, opts Options, path string) (BackupInfo, error) {
	_, info, err := (&session{Options: opts}).openBackup(ctx, path)
	return info, err
}

func (s *session) openBackup(ctx context.Context, path string) (contents *archive.Contents, info BackupInfo, err error) {
	a, err := archive.Open(path)
	if err == nil {
		contents, err = s.verify(ctx, a, a.Verify)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, info, Errorf("Nothing was changed. Raise --timeout.", "timed out while verifying the backup")
	case err != nil:
		return nil, info, Errorf("Nothing was changed.", "the backup cannot be used: %v", err)
	}
	return contents, describeBackup(a, contents), nil
}

func describeBackup(a *archive.Archive, c *archive.Contents) BackupInfo {
	info := BackupInfo{Time: a.Time, Shards: len(a.Shards), Keys: c.Keys + c.InTransit, Libraries: len(c.Libraries), Bytes: a.Size()}
	warn := func(text string) { info.Warnings = append(info.Warnings, text) }
	if uncovered := a.Uncovered(); !uncovered.Empty() {
		warn("no shard of the backup owns slots " + uncovered.Brief())
	}
	if c.InTransit > 0 && a.Format == 0 {
		warn("slots were moving during this backup, and its files are from different moments: keys may be missing")
	}
	if c.Obsolete > 0 {
		warn(fmt.Sprintf("%d keys were on a shard that neither owned nor imported their slot; a restore skips them", c.Obsolete))
	}
	for _, name := range c.Conflicts {
		warn(fmt.Sprintf("function library %q differs between shards; a restore uses the first shard's", name))
	}
	for _, file := range c.Unchecked {
		warn(fmt.Sprintf("%q has no checksum", file))
	}
	return info
}
