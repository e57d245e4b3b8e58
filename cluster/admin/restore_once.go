package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/resp"
)

// sendRestoreRecord checks or stores the record of RestoreOptions.Once. The mode is CHECK or APPLY. A quorum of the voters answers,
// so a node with an old copy of the shared state cannot hide the record. exists reports that the cluster already has one.
func sendRestoreRecord(ctx context.Context, c *cluster, mode string) (exists bool, _ error) {
	_, err := c.entry.call(ctx, loadTimeout, "SHAREDSTATE", "LOAD", mode, string(shared.Restore), shared.RestoreEntry, time.Now().UTC().Format(time.RFC3339))
	if err == nil || errorCode(err) == shared.RestoredCode {
		return err != nil, nil
	}
	return false, fmt.Errorf("%s: SHAREDSTATE LOAD: %w", c.entry.addr, err)
}

// retryRestoreRecord repeats sendRestoreRecord, which is idempotent, for up to wait after errors that can pass.
func (s *session) retryRestoreRecord(ctx context.Context, c *cluster, mode string, wait time.Duration) (exists bool, err error) {
	for end := time.Now().Add(wait); ; {
		exists, err = sendRestoreRecord(ctx, c, mode)
		code := errorCode(err) // empty for a lost connection
		temporary := code == "" || code == "CLUSTERDOWN" || code == resp.ErrInDoubt.Code() || isBusy(err)
		if err == nil || !temporary || !time.Now().Before(end) || !sleep(ctx, 4*pollInterval) {
			return exists, err
		}
		s.disconnect()
		if next, err := s.refreshFromAny(ctx, c); err == nil { // the entry node may have failed
			c = next
		}
	}
}

// alreadyRestored reports whether o.Once forbids the restore. It fails if the cluster could not record the restore within wait.
func (s *session) alreadyRestored(ctx context.Context, c *cluster, o RestoreOptions, wait time.Duration) (bool, error) {
	if !o.Once {
		return false, nil
	}
	exists, err := s.retryRestoreRecord(ctx, c, "CHECK", wait)
	if err != nil {
		return false, Errorf("Nothing was changed. --once needs a quorum, release 0.5.0 on this node, and the permissions to restore the shared state.",
			"cannot tell whether the cluster has been restored: %v", err)
	}
	return exists, nil
}

// recordRestore stores the record of o.Once.
func (s *session) recordRestore(ctx context.Context, c *cluster, o RestoreOptions) error {
	if !o.Once {
		return nil
	}
	if _, err := s.retryRestoreRecord(ctx, c, "APPLY", max(o.Wait, busyTimeout)); err != nil {
		return Errorf("Another run with --once would restore again. Do not repeat the command after clients have written.",
			"the backup is restored, but recording that failed: %v", err)
	}
	return nil
}
