package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// sendRestoreRecord checks or stores the record of RestoreOptions.Once. The mode is CHECK or APPLY. A quorum of the voters answers,
// so a node with an old copy of the shared state cannot hide the record. exists reports that the cluster already has one.
func sendRestoreRecord(ctx context.Context, c *session.Cluster, mode string) (exists bool, _ error) {
	_, err := c.Entry.Call(ctx, session.LoadTimeout, "SHAREDSTATE", "LOAD", mode, string(shared.Restore), shared.RestoreEntry, time.Now().UTC().Format(time.RFC3339))
	if err == nil || session.ErrorCode(err) == shared.RestoredCode {
		return err != nil, nil
	}
	return false, fmt.Errorf("%s: SHAREDSTATE LOAD: %w", c.Entry.Addr, err)
}

// retryRestoreRecord repeats sendRestoreRecord, which is idempotent, for up to wait after errors that can pass.
func retryRestoreRecord(ctx context.Context, s *session.Session, c *session.Cluster, mode string, wait time.Duration) (exists bool, err error) {
	for end := time.Now().Add(wait); ; {
		exists, err = sendRestoreRecord(ctx, c, mode)
		code := session.ErrorCode(err) // empty for a lost connection
		temporary := code == "" || refusal.Record.Has(code)
		if err == nil || !temporary || !time.Now().Before(end) || !sleep.For(ctx, 4*session.PollInterval) {
			return exists, err
		}
		s.Disconnect()
		if next, err := s.RefreshFromAny(ctx, c); err == nil { // the entry node may have failed
			c = next
		}
	}
}

// alreadyRestored reports whether o.Once forbids the restore. It fails if the cluster could not record the restore within wait.
func alreadyRestored(ctx context.Context, s *session.Session, c *session.Cluster, o RestoreOptions, wait time.Duration) (bool, error) {
	if !o.Once {
		return false, nil
	}
	exists, err := retryRestoreRecord(ctx, s, c, "CHECK", wait)
	if err != nil {
		return false, session.Errorf("Nothing was changed. --once needs a quorum and the permissions to restore the shared state.",
			"cannot tell whether the cluster has been restored: %v", err)
	}
	return exists, nil
}

// recordRestore stores the record of o.Once.
func recordRestore(ctx context.Context, s *session.Session, c *session.Cluster, o RestoreOptions) error {
	if !o.Once {
		return nil
	}
	if _, err := retryRestoreRecord(ctx, s, c, "APPLY", max(o.Wait, session.BusyTimeout)); err != nil {
		return session.Errorf("Another run with --once would restore again. Do not repeat the command after clients have written.",
			"the backup is restored, but recording that failed: %v", err)
	}
	return nil
}
