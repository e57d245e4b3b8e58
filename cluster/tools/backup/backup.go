package backup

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

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

func location(o *session.Options, path string) archive.Location {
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
	base     *BaseHooks // set for the base of a log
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
	Timeline *archive.Timeline `json:"timeline,omitempty"`
	// UsersMissing is set by Take, to the reason why the backup lacks the shared users although they were not to be skipped.
	UsersMissing error `json:"-"`
}

// Backup writes a snapshot of all shards, taken at one point in time, to the directory dir.
func Backup(ctx context.Context, opts session.Options, addr, dir string, o BackupOptions) (BackupInfo, error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.InspectAnyRelease(ctx, addr, session.BusyTimeout)
	if err != nil {
		return BackupInfo{}, err
	}
	fields, err := c.Entry.Info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return BackupInfo{}, fmt.Errorf("%s: CLUSTER INFO: %w", addr, err)
	}
	at, name := o.destination(location(&s.Options, dir))
	w, err := archive.Create(ctx, at)
	if err != nil {
		return BackupInfo{}, session.Errorf(DirectoryAdvice, "%v", err)
	}
	w.Cluster = fields["cluster_id"]
	_, info, err := Take(ctx, s, c, w, o)
	if err != nil {
		w.Discard(ctx)
		if errors.Is(ctx.Err(), context.Canceled) {
			return info, session.Errorf("No backup was written. Repeat the command.", "%v", err)
		}
		return info, session.Errorf("No backup was written. "+backupAdvice(err), "%v", err)
	}
	if info.UsersMissing != nil { // it must neither silence the alert nor displace a complete backup
		return info, session.Errorf("The keys are saved in "+at.Path+", and can be restored. "+UsersAdvice,
			"the shared users and settings are not in the backup: %v", info.UsersMissing)
	}
	info.Path, info.Warnings = at.Path, append(info.Warnings, MarkBackup(ctx, c, info.Time)...)
	if o.Keep > 0 {
		warnings, err := archive.Prune(ctx, location(&s.Options, dir), name, o.Keep)
		info.Warnings = append(info.Warnings, warnings...)
		if err != nil {
			return info, session.Errorf("", "the backup is saved, but %v", err)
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
	case errors.As(err, new(session.DistanceError)):
		return "Repeat the command with a higher --max-pause."
	case errors.Is(err, rdb.ErrModuleValue):
		return strings.TrimSpace(ModuleAdvice(err))
	case session.ErrorCode(err) == resp.NoPerm:
		return "The user needs +client|pause +client|unpause +replconf +psync."
	case errors.Is(err, standbyclient.ErrLoading), errors.Is(err, standbyclient.ErrNoCut):
		return "Repeat the command when sextant cluster restore --follow has caught up, or back up the active cluster."
	}
	return "See sextant cluster check and the logs of the nodes."
}

const DirectoryAdvice = "Name a new or empty directory that you can write to; a killed backup leaves files that you can delete. " +
	"For a bucket, check the AWS_* variables."

// PreviewBackup describes what Backup would do, without pausing writes or creating a file.
func PreviewBackup(ctx context.Context, opts session.Options, addr, dir string, o BackupOptions) (steps []string, err error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.InspectAnyRelease(ctx, addr, session.BusyTimeout)
	if err != nil {
		return nil, err
	}
	at, _ := o.destination(location(&s.Options, dir))
	if err := at.CheckEmpty(ctx); err != nil {
		return nil, session.Errorf(DirectoryAdvice, "%v", err)
	}
	if err := at.CheckWritable(); err != nil {
		return nil, session.Errorf(DirectoryAdvice, "%v", err)
	}
	if err := CheckPermissions(ctx, c); Unavailable(err) {
		return nil, session.Errorf(session.PermissionAdvice(err), "%v", err)
	}
	if _, err := SharedItems(ctx, c); Unavailable(err) && !o.SkipUsers {
		return nil, session.Errorf(UsersAdvice, "the backup would lack the shared users and settings: %v", err)
	}
	steps = []string{fmt.Sprintf("pause writes for at most %v", cmp.Or(o.MaxPause, DefaultMaxPause))}
	for i := range c.Nodes {
		switch n := &c.Nodes[i]; {
		case n.Slots.Empty():
		case c.Reachable(n.ID):
			from := c.Remotes[n.ID]
			if o.FromReplicas {
				from = cmp.Or(syncedReplica(ctx, c, n.ID), from)
			}
			steps = append(steps, fmt.Sprintf("%s: save slots %s in %s", from.Addr, n.Slots.Brief(), at.Path))
		default:
			return nil, session.Errorf(session.ListAdvice, "primary %s is unreachable", n.Addr())
		}
	}
	return steps, nil
}

// CheckPermissions checks that the user may take a backup, and run more commands. It skips a cluster of Redis or Valkey, whose
// older versions answer any PSYNC with a snapshot.
func CheckPermissions(ctx context.Context, c *session.Cluster, more ...string) error {
	if c.Status().Protocol == 0 {
		return nil
	}
	_, rs := c.Primaries()
	return session.CheckPermissions(ctx, rs, append(more, "client|pause", "replconf", "psync")...)
}

func Take(ctx context.Context, s *session.Session, c *session.Cluster, w *archive.Writer, o BackupOptions) (*archive.Contents, BackupInfo, error) {
	if err := CheckPermissions(ctx, c); Unavailable(err) { // the snapshot waits for a node that is down
		return nil, BackupInfo{}, err
	}
	snap, err := snapshotWithRetry(ctx, s, c, o)
	if err != nil {
		return nil, BackupInfo{}, err
	}
	w.Time, w.Shards = snap.time, snap.shards
	var state BackupInfo
	if o.base != nil {
		err = o.base.OnCut(*snap.feedCut)
	}
	if err == nil && !o.dataOnly {
		err = storeShared(ctx, snap.cluster, w, o.SkipUsers, &state)
	}
	if err != nil {
		snap.close(ctx)
		return nil, BackupInfo{}, err
	}
	if err := download(ctx, s, snap, w); err != nil {
		return nil, BackupInfo{}, err
	}
	contents, err := verify(ctx, s, &w.Archive, w.Commit)
	if err != nil {
		return nil, BackupInfo{}, err
	}
	info := describeBackup(&w.Archive, contents)
	info.Warnings, info.UsersMissing = append(info.Warnings, state.Warnings...), state.UsersMissing
	info.PauseMs = float64(snap.pause.Microseconds()) / 1000
	for i, shard := range w.Shards {
		if snap.cancelled[i] {
			info.Warnings = append(info.Warnings, "the backup interrupted a background save of "+snap.senders[i].Addr)
		}
		if o.FromReplicas && shard.Replica == "" && len(shard.Slots) > 0 {
			info.Warnings = append(info.Warnings, shard.Addr+" has no replica that is in sync, so its shard was read from the primary")
		}
	}
	return contents, info, nil
}

// pauseBackoff times the length of a failed attempt's pause passes before the next attempt, so that retries cannot starve writers.
const pauseBackoff = 20

// maxDistanceDoublings bounds the further backoff while the nodes seem too far away. A backup keeps trying, because a busy node looks
// distant too.
const maxDistanceDoublings = 4

// retryDelay returns the wait after an attempt that has paused writes and failed. A standby between two cuts has no writers to
// protect, and on a busy machine the full backoff would last minutes.
func retryDelay(pause time.Duration, err error) time.Duration {
	if !errors.Is(err, standbyclient.ErrNoCut) {
		pause *= pauseBackoff
	}
	return max(4*session.PollInterval, pause)
}

func snapshotWithRetry(ctx context.Context, s *session.Session, c *session.Cluster, o BackupOptions) (*snapshot, error) {
	var last error // of the latest attempt that ctx did not interrupt
	doublings := 0
	cancelFrom, cancelsLeft := time.Now().Add(min(saveTimeout, o.Wait/2)), cancelAttempts
	for end := time.Now().Add(o.Wait); ; {
		snap := newSnapshot(ctx, s, c, o.FromReplicas)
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
		snap.close(ctx)
		if !session.Expired(ctx) {
			last = err
		}
		delay := retryDelay(snap.pause, err)
		if _, ok := errors.AsType[session.DistanceError](err); ok {
			delay = max(delay, min(delay<<doublings, time.Until(end)))
			doublings = min(doublings+1, maxDistanceDoublings)
		}
		if session.RejectedCommand(err) || errors.Is(err, standbyclient.ErrLoading) || !time.Now().Before(end) {
			return nil, cmp.Or(last, Interruption(ctx, err))
		}
		if o.base != nil && !session.Expired(ctx) {
			o.base.Retrying(err)
		}
		s.ReportProgress(fmt.Sprintf("waiting for a snapshot (%v)", err), 0, len(snap.control))
		select {
		case <-ctx.Done():
			if last == nil {
				return nil, Interruption(ctx, err)
			}
			return nil, fmt.Errorf("%w while waiting for a snapshot: %w", Interruption(ctx, err), last)
		case <-time.After(delay):
		}
		if next, err := s.RefreshFromAny(ctx, c); err == nil {
			c = next
		}
	}
}

// download receives all shards at once, because a node keeps old values in memory for as long as its snapshot is open.
func download(ctx context.Context, s *session.Session, snap *snapshot, w *archive.Writer) error {
	defer snap.close(ctx)
	outer := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	var failed atomic.Int32 // one more than the index of the first stream that failed
	defer cancel(nil)
	var done atomic.Int32
	report := func() {
		s.ReportProgress(fmt.Sprintf("receiving shards (%d MiB)", mebibytes(w.Progress.Load())), int(done.Load()), len(snap.streams))
	}
	return session.Reporting(report, func() error {
		err := session.OnAll(snap.streams, func(i int, _ *session.Remote) error {
			err := snap.links[i].ReceiveSnapshot(ctx, func(body io.Reader) error { return w.Store(ctx, i, body) })
			if err != nil && failed.CompareAndSwap(0, int32(i)+1) {
				cancel(err)
			}
			done.Add(1)
			return err
		})
		if err == nil || outer.Err() != nil {
			return Interruption(outer, err)
		}
		return snap.explainFailure(outer, int(failed.Load())-1, context.Cause(ctx))
	})
}

func mebibytes(bytes int64) int { return int((bytes + 1<<20 - 1) >> 20) }

// verify runs a pass over the files of a with progress reports.
func verify(ctx context.Context, s *session.Session, a *archive.Archive, pass func(context.Context) (*archive.Contents, error)) (c *archive.Contents, err error) {
	a.Progress.Store(0)
	a.SkipModuleKeys = s.SkipModuleKeys
	total := mebibytes(a.Size())
	err = session.Reporting(func() { s.ReportProgress("verifying MiB", mebibytes(a.Progress.Load()), total) }, func() (err error) {
		c, err = pass(ctx)
		return err
	})
	return c, err
}

// VerifyBackup checks the backup at path without contacting a cluster.
func VerifyBackup(ctx context.Context, opts session.Options, path string) (BackupInfo, error) {
	s := &session.Session{Options: opts}
	if log := OpenLog(&s.Options, path); log.Exists(ctx) {
		return verifyLog(ctx, s, log)
	}
	_, info, err := openBackup(ctx, s, path, false)
	return info, err
}

func openBackup(ctx context.Context, s *session.Session, path string, allowPartial bool) (contents *archive.Contents, info BackupInfo, err error) {
	a, err := archive.Open(ctx, location(&s.Options, path))
	if err == nil {
		contents, err = verify(ctx, s, a, a.Verify)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, info, session.Errorf("Nothing was changed. Raise --timeout.", "timed out while verifying the backup")
	case err != nil:
		return nil, info, session.Errorf(ModuleAdvice(err)+"Nothing was changed.", "the backup cannot be used: %v", err)
	}
	if missing := a.Missing(); !missing.Empty() && !allowPartial {
		return nil, info, session.Errorf("Nothing was changed. The files that it has are intact; restore --allow-partial loads them.",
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
	info.Warnings = append(info.Warnings, c.Warnings...)
	info.Warnings = append(info.Warnings, DescribeSkipped(c.Modules)...)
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
