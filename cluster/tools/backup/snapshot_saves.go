package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// A node writes one snapshot at a time, and shards that save on their own schedules may never all be idle. A backup therefore
// cancels background saves once it has waited for saveTimeout, or for half of BackupOptions.Wait.
const (
	saveTimeout = time.Minute
	// cancelAttempts bounds the attempts that cancel saves, so that a failing backup cannot keep the nodes from saving.
	cancelAttempts = 3
	cancelInterval = 10 * time.Millisecond
	// restartTimeout bounds the wait for a node to accept the repeat of a cancelled save.
	restartTimeout = 2 * time.Second
)

// cancellable reports whether BGSAVE CANCEL can end the node's snapshot, if it has one, without affecting a full sync.
func cancellable(v session.Vitals) bool {
	for name, text := range v {
		if strings.HasPrefix(name, "slave") && session.Attribute(text, "state") == "wait_bgsave" {
			return false
		}
	}
	return v["server_name"] == "sextant" && v["aof_rewrite_in_progress"] != "1"
}

// cancelOldSave ends the save of shard i before the pause, because deleting its partial file can take longer than the pause.
func (s *snapshot) cancelOldSave(ctx context.Context, i int) error {
	s.cancelled[i] = s.before[i].Snapshotting() && s.senders[i].Do(ctx, "BGSAVE", "CANCEL") == nil
	if !s.cancelled[i] {
		return nil
	}
	for end := time.Now().Add(session.ReplyTimeout); time.Now().Before(end); time.Sleep(cancelInterval) { // no command waits for this
		info, err := s.senders[i].Info(ctx, "INFO", "persistence")
		if err != nil || !session.Vitals(info).Snapshotting() || info["rdb_saves"] != s.before[i]["rdb_saves"] {
			return err
		}
	}
	return errSnapshotting
}

// startShard starts the snapshot of shard i. It requests the sync before it cancels a save, because a save point that is still due
// restarts the save as soon as the node is idle.
func (s *snapshot) startShard(ctx context.Context, i int) (position follow.Position, err error) {
	if !s.cancelSaves || !cancellable(s.before[i]) {
		return s.links[i].StartSnapshot(ctx)
	}
	started := make(chan struct{})
	go func() {
		defer close(started)
		position, err = s.links[i].StartSnapshot(ctx)
	}()
	for {
		select {
		case <-started:
			return position, err
		case <-time.After(cancelInterval):
			if s.senders[i].Do(ctx, "BGSAVE", "CANCEL") == nil { // fails if the node is not saving
				s.cancelled[i] = true
			}
		}
	}
}

// checkIdle fails if shard i has a snapshot that this attempt cannot cancel.
func (s *snapshot) checkIdle(ctx context.Context, i int) error {
	switch {
	case !s.before[i].Snapshotting():
		return nil
	case !s.cancelSaves || !cancellable(s.before[i]):
		return errSnapshotting
	case session.ErrorCode(s.senders[i].Do(ctx, "BGSAVE", "invalid")) == resp.NoPerm:
		return fmt.Errorf("%w, and the user needs +bgsave to cancel it", errSnapshotting)
	}
	return nil
}

var errSnapshotting = errors.New("another snapshot is in progress")

// restartSaves repeats the cancelled saves, since a client may have requested them. A node refuses while it is saving, and
// until it has released the snapshot of the closed stream.
func (s *snapshot) restartSaves(ctx context.Context) {
	_ = session.OnAll(s.senders, func(i int, r *session.Remote) error {
		if !s.cancelled[i] {
			return nil
		}
		for end := time.Now().Add(restartTimeout); ; time.Sleep(session.PollInterval) { // no command waits for this
			if err := r.Do(context.WithoutCancel(ctx), "BGSAVE", "SCHEDULE"); session.ErrorCode(err) != "ERR" || time.Now().After(end) {
				return err
			}
		}
	})
}
