package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/feed"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// Storage holds the files of backups, for example in a bucket.
type Storage = archive.Storage

// Codec compresses and encrypts the files of backups.
type Codec = archive.Codec

func (o *Options) location(path string) archive.Location {
	return archive.Location{Path: path, Storage: o.Storage, Codec: o.Codec}
}

// BackupOptions bound a backup's effect on clients.
type BackupOptions struct {
	MaxPause time.Duration // the longest write pause; 0 means DefaultMaxPause
	Wait     time.Duration // how long to retry while the cluster is not ready for a snapshot; 0 means not at all
	// FromReplicas reads each shard from a replica that is in sync, if it has one.
	FromReplicas bool
	// Keep, if positive, writes to a new dated subdirectory, and then deletes all but that many backups and the last before a data loss.
	Keep uint
	// SkipUsers omits the shared users, and with them all password hashes.
	SkipUsers bool

	dataOnly bool       // omit the shared users and settings
	base     *baseHooks // set for the base of a log
}

// destination returns the directory of a new backup, and its name if it is a subdirectory.
func (o BackupOptions) destination(dir archive.Location) (_ archive.Location, name string) {
	if o.Keep == 0 {
		return dir, ""
	}
	name = time.Now().UTC().Format(archive.DatedName)
	return dir.Sub(name), name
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
	Users     int       `json:"users,omitempty"`
	Settings  int       `json:"settings,omitempty"`
	Path      string    `json:"path,omitempty"` // set by Backup once the backup is complete, even if deleting old ones fails
	// Timeline is set by VerifyBackup for a continuous archive, even a damaged one. The other fields then describe its newest base.
	Timeline *Timeline `json:"timeline,omitempty"`
}

// Backup writes a snapshot of all shards, taken at one point in time, to the directory dir.
func Backup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (BackupInfo, error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return BackupInfo{}, err
	}
	fields, err := c.entry.info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return BackupInfo{}, fmt.Errorf("%s: CLUSTER INFO: %w", addr, err)
	}
	at, name := o.destination(s.location(dir))
	w, err := archive.Create(ctx, at)
	if err != nil {
		return BackupInfo{}, Errorf(directoryAdvice, "%v", err)
	}
	w.Cluster = fields["cluster_id"]
	_, info, err := s.backup(ctx, c, w, o)
	if err != nil {
		w.Discard(ctx)
		return info, Errorf("No backup was written. "+backupAdvice(err), "%v", err)
	}
	info.Path, info.Warnings = at.Path, append(info.Warnings, markBackup(ctx, c, info.Time)...)
	if o.Keep > 0 {
		warnings, err := archive.Prune(ctx, s.location(dir), name, o.Keep)
		if info.Warnings = append(info.Warnings, warnings...); err != nil {
			return info, Errorf("", "the backup is saved, but %v", err)
		}
	}
	return info, nil
}

// backupAdvice names the place to look for the cause of err.
func backupAdvice(err error) string {
	_, local := errors.AsType[*fs.PathError](err)
	switch {
	case local:
		return "Check the space and the permissions of the backup directory or bucket."
	case errors.Is(err, rdb.ErrModuleValue):
		return strings.TrimSpace(moduleAdvice(err))
	case errorCode(err) == resp.NoPerm:
		return "The user needs +client|pause +client|unpause +replconf +psync, and +cluster|standby on a standby that runs release 0.4.0."
	case errors.Is(err, errLoading), errors.Is(err, errNoCut):
		return "Repeat the command when sextant cluster restore --follow has caught up, or back up the active cluster."
	}
	return "See sextant cluster check and the logs of the nodes."
}

const directoryAdvice = "Name a new or empty directory that you can write to. For a bucket, check the AWS_* variables."

// PreviewBackup describes what Backup would do, without pausing writes or creating a file.
func PreviewBackup(ctx context.Context, opts Options, addr, dir string, o BackupOptions) (steps []string, err error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	at, _ := o.destination(s.location(dir))
	if err := at.CheckEmpty(ctx); err != nil {
		return nil, Errorf(directoryAdvice, "%v", err)
	}
	steps = []string{fmt.Sprintf("pause writes for at most %v", cmp.Or(o.MaxPause, DefaultMaxPause))}
	for i := range c.nodes {
		switch n := &c.nodes[i]; {
		case n.Slots.Empty():
		case c.reachable(n.ID):
			from := c.remotes[n.ID]
			if o.FromReplicas {
				from = cmp.Or(c.syncedReplica(ctx, n.ID), from)
			}
			steps = append(steps, fmt.Sprintf("%s: save slots %s in %s", from.addr, n.Slots.Brief(), at.Path))
		default:
			return nil, Errorf(listAdvice, "primary %s is unreachable", n.Addr())
		}
	}
	return steps, nil
}

func (s *session) backup(ctx context.Context, c *cluster, w *archive.Writer, o BackupOptions) (*archive.Contents, BackupInfo, error) {
	snap, err := s.snapshotWithRetry(ctx, c, o)
	if err != nil {
		return nil, BackupInfo{}, err
	}
	w.Time, w.Shards = snap.time, snap.shards
	var warnings []string
	if o.base != nil {
		err = o.base.onCut(*snap.feedCut)
	}
	if err == nil && !o.dataOnly {
		warnings, err = storeShared(ctx, snap.cluster, w, o.SkipUsers)
	}
	if err != nil {
		snap.close(ctx)
		return nil, BackupInfo{}, err
	}
	if err := s.download(ctx, snap, w); err != nil {
		return nil, BackupInfo{}, err
	}
	contents, err := s.verify(ctx, &w.Archive, w.Commit)
	if err != nil {
		return nil, BackupInfo{}, err
	}
	info := describeBackup(&w.Archive, contents)
	info.Warnings = append(info.Warnings, warnings...)
	info.PauseMs = float64(snap.pause.Microseconds()) / 1000
	for i, shard := range w.Shards {
		if snap.cancelled[i] {
			info.Warnings = append(info.Warnings, "the backup interrupted a background save of "+snap.senders[i].addr)
		}
		if o.FromReplicas && shard.Replica == "" && len(shard.Slots) > 0 {
			info.Warnings = append(info.Warnings, shard.Addr+" has no replica that is in sync, so its shard was read from the primary")
		}
	}
	return contents, info, nil
}

// pauseBackoff times the length of a failed attempt's pause passes before the next attempt, so that retries cannot starve writers.
const pauseBackoff = 20

func (s *session) snapshotWithRetry(ctx context.Context, c *cluster, o BackupOptions) (*snapshot, error) {
	var last error // of the latest attempt that ctx did not interrupt
	cancelFrom, cancelsLeft := time.Now().Add(min(savePatience, o.Wait/2)), cancelAttempts
	for end := time.Now().Add(o.Wait); ; {
		snap := s.newSnapshot(ctx, c, o.FromReplicas)
		snap.cancelSaves = last != nil && cancelsLeft > 0 && time.Now().After(cancelFrom)
		if o.base != nil {
			snap.feedCut = new(feed.Position)
		}
		err := snap.take(ctx, cmp.Or(o.MaxPause, DefaultMaxPause))
		if err == nil {
			return snap, nil
		}
		if slices.Contains(snap.cancelled, true) {
			cancelsLeft--
		}
		if snap.close(ctx); !expired(ctx) {
			last = err
		}
		if code := errorCode(err); code == resp.NoPerm || code == "ERR" || errors.Is(err, errLoading) || !time.Now().Before(end) {
			return nil, cmp.Or(last, interruption(ctx, err))
		}
		if o.base != nil && !expired(ctx) {
			o.base.retrying(err)
		}
		s.progress(fmt.Sprintf("waiting for a snapshot (%v)", err), 0, len(snap.control))
		select {
		case <-ctx.Done():
			if last == nil {
				return nil, interruption(ctx, err)
			}
			return nil, fmt.Errorf("%w while waiting for a snapshot: %w", interruption(ctx, err), last)
		case <-time.After(max(4*pollInterval, pauseBackoff*snap.pause)):
		}
		if next, err := s.refreshFromAny(ctx, c); err == nil {
			c = next
		}
	}
}

// download receives all shards at once, because a node keeps old values in memory for as long as its snapshot is open.
func (s *session) download(ctx context.Context, snap *snapshot, w *archive.Writer) error {
	defer snap.close(ctx)
	outer := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	var failed atomic.Int32 // one more than the index of the first stream that failed
	defer cancel(nil)
	var done atomic.Int32
	report := func() {
		s.progress(fmt.Sprintf("receiving shards (%d MiB)", mebibytes(w.Progress.Load())), int(done.Load()), len(snap.streams))
	}
	return reporting(report, func() error {
		err := onAll(snap.streams, func(i int, _ *remote) error {
			err := snap.links[i].ReceiveSnapshot(ctx, func(body io.Reader) error { return w.Store(ctx, i, body) })
			if err != nil && failed.CompareAndSwap(0, int32(i)+1) {
				cancel(err)
			}
			done.Add(1)
			return err
		})
		if err == nil || outer.Err() != nil {
			return interruption(outer, err)
		}
		return snap.explainFailure(outer, int(failed.Load())-1, context.Cause(ctx))
	})
}

func mebibytes(bytes int64) int { return int((bytes + 1<<20 - 1) >> 20) }

// verify runs a pass over the files of a with progress reports.
func (s *session) verify(ctx context.Context, a *archive.Archive, pass func(context.Context) (*archive.Contents, error)) (c *archive.Contents, err error) {
	a.Progress.Store(0)
	a.SkipModuleKeys = s.SkipModuleKeys
	total := mebibytes(a.Size())
	err = reporting(func() { s.progress("verifying MiB", mebibytes(a.Progress.Load()), total) }, func() (err error) {
		c, err = pass(ctx)
		return err
	})
	return c, err
}

// VerifyBackup checks the backup at path without contacting a cluster.
func VerifyBackup(ctx context.Context, opts Options, path string) (BackupInfo, error) {
	s := &session{Options: opts}
	if log := s.log(path); log.Exists(ctx) {
		return s.verifyLog(ctx, log)
	}
	_, info, err := s.openBackup(ctx, path, false)
	return info, err
}

func (s *session) openBackup(ctx context.Context, path string, allowPartial bool) (contents *archive.Contents, info BackupInfo, err error) {
	a, err := archive.Open(ctx, s.location(path))
	if err == nil {
		contents, err = s.verify(ctx, a, a.Verify)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, info, Errorf("Nothing was changed. Raise --timeout.", "timed out while verifying the backup")
	case err != nil:
		return nil, info, Errorf(moduleAdvice(err)+"Nothing was changed.", "the backup cannot be used: %v", err)
	}
	if missing := a.Missing(); !missing.Empty() && !allowPartial {
		return nil, info, Errorf("Nothing was changed. The files that it has are intact; restore --allow-partial loads them.",
			"the backup is incomplete: it has no shard for slots %s", missing.Brief())
	}
	return contents, describeBackup(a, contents), nil
}

func describeBackup(a *archive.Archive, c *archive.Contents) BackupInfo {
	info := BackupInfo{Time: a.Time, Shards: len(a.Shards), Keys: c.Keys + c.InTransit, Libraries: len(c.Libraries), Bytes: a.Size()}
	info.Users, info.Settings = countItems(c.Shared)
	warn := func(text string) { info.Warnings = append(info.Warnings, text) }
	if uncovered := a.Uncovered(); !uncovered.Empty() {
		warn("no shard of the backup owns slots " + uncovered.Brief())
	} else if unsaved := c.Unsaved(); !unsaved.Empty() {
		warn("the file appears to hold one shard of a cluster: it has no keys in slots " + unsaved.Brief())
	}
	info.Warnings = append(info.Warnings, describeSkipped(c.Modules)...)
	info.Warnings = append(info.Warnings, c.Altered.Warnings()...)
	if c.SkippedIndexes != nil {
		warn("skipped " + c.SkippedIndexes.Error())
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
