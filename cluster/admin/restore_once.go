package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/shared"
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

// alreadyRestored reports whether o.Once forbids the restore. It fails if the cluster could not record the restore.
func (o RestoreOptions) alreadyRestored(ctx context.Context, c *cluster) (bool, error) {
	if !o.Once {
		return false, nil
	}
	exists, err := sendRestoreRecord(ctx, c, "CHECK")
	if err != nil {
		return false, Errorf("Nothing was changed. --once needs a quorum, release 0.5.0 on this node, and the permissions to restore the shared state.",
			"cannot tell whether the cluster has been restored: %v", err)
	}
	return exists, nil
}

// recordRestore stores the record after a restore with Once has finished.
func (s *session) recordRestore(ctx context.Context, c *cluster) error {
	s.disconnect() // idle connections may have timed out, and the entry node failed, while the keys were loading
	c, err := s.refreshFromAny(ctx, c)
	if err == nil {
		_, err = sendRestoreRecord(ctx, c, "APPLY")
	}
	if err != nil {
		return Errorf("Another run with --once would restore again. Do not repeat the command after clients have written.",
			"the backup is restored, but recording that failed: %v", err)
	}
	return nil
}
