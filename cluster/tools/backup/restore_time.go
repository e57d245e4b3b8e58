package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/redo"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
)

// ListFlushes returns the flushes in the continuous archive at path, without verifying it.
func ListFlushes(ctx context.Context, opts session.Options, path string) ([]archive.FlushTime, error) {
	return OpenLog(&opts, path).Flushes(ctx)
}

func OpenLog(o *session.Options, path string) archive.Log {
	return archive.Log{Location: location(o, path)}
}

// verifyBase is the check of one base for archive.Log.
func verifyBase(ctx context.Context, s *session.Session, b *archive.Base) (*archive.Archive, *archive.Contents, error) {
	a, err := archive.Open(ctx, b.At)
	if err != nil {
		return nil, nil, err
	}
	if missing := a.Missing(); !missing.Empty() {
		return nil, nil, errors.New("it has no shard for slots " + missing.Brief())
	}
	contents, err := verify(ctx, s, a, a.Verify)
	return a, contents, err
}

// percentProgress returns a function that reports each new percent of a phase, at most once a second.
func percentProgress(s *session.Session, phase string) func(done, total int64) {
	percent, reported := int64(0), time.Now()
	return func(done, total int64) {
		if now := 100 * done / max(total, 1); now != percent {
			percent = now
			if time.Since(reported) >= time.Second {
				reported = time.Now()
				s.ReportProgress(phase, int(percent), 100)
			}
		}
	}
}

func verifyLog(ctx context.Context, s *session.Session, log archive.Log) (BackupInfo, error) {
	var info BackupInfo // of the newest base
	timeline, err := log.Verify(ctx, func(b *archive.Base) error {
		a, contents, err := verifyBase(ctx, s, b)
		if err == nil && info.Time.IsZero() {
			info = describeBackup(a, contents)
		}
		return err
	}, percentProgress(s, "verifying the log"))
	if err != nil {
		return info, session.Errorf("", "the archive cannot be read: %v", err)
	}
	for _, path := range timeline.Incomplete {
		info.Warnings = append(info.Warnings, "base "+path+" has no manifest: it is unfinished, or the file is missing")
	}
	info.Timeline = timeline
	switch {
	case len(timeline.Problems) > 0:
		return info, session.Errorf("The listed times can still be restored. Put the files back, or restart the archiver with --new-base.",
			"the archive is damaged: %s", timeline.Problems[0])
	case len(timeline.Restorable) == 0:
		return info, session.Errorf("Wait for the archiver to finish its first base.", "the archive has no complete base")
	}
	return info, nil
}

// openSource verifies what a restore loads. The point is nil for an ordinary backup.
func openSource(ctx context.Context, s *session.Session, path string, o RestoreOptions) (*archive.Point, *archive.Contents, BackupInfo, error) {
	log, tick := OpenLog(&s.Options, path), archive.TickBefore(o.Time)
	if o.Latest {
		tick = archive.Latest
	} else if o.Time.IsZero() {
		if log.Exists(ctx) {
			advice := "Add --time with a time or with latest. " + timesAdvice
			if o.refills() {
				advice = lostSlotsArchiveAdvice
			}
			return nil, nil, BackupInfo{}, session.Errorf(advice, "%s is a continuous archive", path)
		}
		contents, info, err := openBackup(ctx, s, path, o.AllowPartial)
		return nil, contents, info, err
	}
	if o.Replace { // a logged INCR must not find a key that the source did not have
		return nil, nil, BackupInfo{}, session.Errorf("Restore into an empty cluster, or use --flush. "+session.FlushEffect, "--time cannot be combined with --replace")
	}
	return OpenPoint(ctx, s, log, tick)
}

const timesAdvice = "sextant cluster verify-backup lists the restorable times."

// OpenPoint verifies a base and the log up to tick. The contents have the keys of the base, and all else as of tick.
func OpenPoint(ctx context.Context, s *session.Session, log archive.Log, tick archive.Tick) (_ *archive.Point, contents *archive.Contents, info BackupInfo, _ error) {
	if last, err := log.Last(ctx); err == nil && last == 0 {
		return nil, nil, info, session.Errorf("Name the location of sextant cluster backup --follow.", "%s is not a continuous archive", log.Path)
	}
	var base *archive.Archive
	report := percentProgress(s, "verifying the log")
	point, err := log.Locate(ctx, tick, func(b *archive.Base) (err error) {
		base, contents, err = verifyBase(ctx, s, b)
		b.TrackRules(contents)
		return err
	}, func(done, total archive.Tick) { report(int64(done), int64(total)) })
	if err != nil {
		return nil, nil, info, session.Errorf("Nothing was changed. "+timesAdvice, "that time cannot be restored: %v", Interruption(ctx, err))
	}
	point.Update(contents)
	info = describeBackup(base, contents)
	info.Warnings = append(info.Warnings, point.Warnings...)
	return point, contents, info, nil
}

// checkReplayable fails if a node lacks the commands of a replay, or denies them to the user.
func checkReplayable(ctx context.Context, r *session.Remote) error {
	probe := r.Clone()
	defer probe.Disconnect()
	_, err := probe.Pipeline(ctx, [][]string{{"COMMAND", "GETKEYSANDFLAGS", "DEL", "key"}, {"CLIENT", "IMPORT-STREAM"}})
	return err
}

// beginReplay makes the connections of c import streams. A node cannot evict during a replay, because later writes would rebuild a
// part of an evicted value, and the log of a full cache keeps it at its limit. With overdraft, the streams may therefore exceed it,
// as they always may on a node with cache databases.
func beginReplay(ctx context.Context, c *session.Cluster, overdraft bool, caches cacheMap) error {
	_, rs := c.Primaries()
	return session.OnAll(rs, func(i int, r *session.Remote) error {
		if overdraft || !caches.lists[i].Empty() {
			return r.Do(ctx, "CLIENT", "IMPORT-STREAM", "OVERDRAFT")
		}
		return r.Do(ctx, "CLIENT", "IMPORT-STREAM")
	})
}

// replayLog applies the log to a cluster that has the base. REQUIRES: beginReplay has succeeded.
func replayLog(ctx context.Context, s *session.Session, c *session.Cluster, point *archive.Point) error {
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return err
	}
	target := logTarget{writer.New(c), groups}
	replayer, err := redo.New(ctx, target, target.groups)
	if err != nil {
		return err
	}
	done, report := int64(0), percentProgress(s, "replaying the log")
	err = point.Each(ctx, func(r *archive.Record) error {
		done++
		report(done, point.Records)
		switch {
		case r.Flush != nil:
			return target.flush(ctx, r.Flush)
		case r.Argv != nil:
			return replayer.Apply(ctx, r.DB, r.Argv)
		}
		return nil // OpenPoint has the last state and key groups
	})
	if err == nil {
		err = target.Flush(ctx)
	}
	if err = cmp.Or(err, target.Wait()); err != nil {
		return fmt.Errorf("replaying the log: %w", err)
	}
	return nil
}
