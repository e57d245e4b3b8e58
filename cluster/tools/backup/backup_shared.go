package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// Unavailable reports whether the server lacks a command or denies it to the user.
func Unavailable(err error) bool {
	return session.ErrorCode(err) == resp.NoPerm || session.Unsupported(err)
}

// newestShared returns the primary that has the newest version of the shared state, or nil if the state has never changed.
func newestShared(ctx context.Context, c *session.Cluster) (_ *session.Remote, err error) {
	_, rs := c.Primaries()
	versions := make([]int64, len(rs))
	err = session.OnAll(rs, func(i int, r *session.Remote) error {
		info, err := r.Info(ctx, "INFO", "shared_state")
		versions[i] = session.Vitals(info).Number("shared_state_version")
		return err
	})
	if err != nil || len(rs) == 0 || slices.Max(versions) == 0 {
		return nil, err
	}
	return rs[slices.Index(versions, slices.Max(versions))], nil
}

// SharedItems returns the shared users and settings.
func SharedItems(ctx context.Context, c *session.Cluster) (items []archive.Item, err error) {
	r, err := newestShared(ctx, c)
	if r == nil {
		return nil, err
	}
	reply, err := r.Call(ctx, session.ReplyTimeout, "SHAREDSTATE", "DUMP")
	if err != nil {
		return nil, fmt.Errorf("%s: SHAREDSTATE DUMP: %w", r.Addr, err)
	}
	for words := reply.Texts(); len(words) >= 3; words = words[3:] {
		items = append(items, archive.Item{Key: shared.Key{Kind: shared.Kind(words[0]), Name: shared.Text(words[1])}, Value: shared.Text(words[2])})
	}
	return items, nil
}

// storeShared adds the shared users and settings to a backup. If the user or the release cannot provide them, it notes that in info,
// so that the keys are still saved.
func storeShared(ctx context.Context, c *session.Cluster, w *archive.Writer, skipUsers bool, info *BackupInfo) error {
	items, err := SharedItems(ctx, c)
	if Unavailable(err) {
		info.Warnings = append(info.Warnings, fmt.Sprintf("the shared users and settings are not in the backup: %v", err))
		if !skipUsers {
			info.UsersMissing = err
		}
		return nil
	}
	items = slices.DeleteFunc(items, func(item archive.Item) bool { return skipUsers && item.Kind == shared.User })
	if len(items) == 0 {
		return err
	}
	if err := w.StoreShared(ctx, items); err != nil {
		return err
	}
	hasPassword := func(item archive.Item) bool {
		return item.Kind == shared.User && strings.Contains(string(item.Value), " #")
	}
	if !strings.HasSuffix(w.Shared.Name, ".age") && slices.ContainsFunc(items, hasPassword) {
		info.Warnings = append(info.Warnings, "the backup has unencrypted password hashes, which can give access to the cluster bus; add --encrypt-to or --skip-users")
	}
	return nil
}

// UsersAdvice is the remedy for BackupInfo.UsersMissing.
const UsersAdvice = "Grant the user +sharedstate|dump +acl|list +config|get, or add --skip-users."

// countItems does not count deleted users.
func countItems(items []archive.Item) (users, settings int) {
	for _, item := range items {
		if item.Kind == shared.Setting {
			settings++
		} else if item.Value != "" {
			users++
		}
	}
	return users, settings
}

// MarkBackup reports a complete backup to the nodes, for their metrics. One node is enough for the alert.
func MarkBackup(ctx context.Context, c *session.Cluster, taken time.Time) (warnings []string) {
	var marked atomic.Bool
	err := session.OnAll(c.Live(), func(_ int, r *session.Remote) error {
		r.Disconnect() // the connection may have timed out during the transfer
		_, err := r.Call(ctx, session.QueryTimeout, "MARKBACKUP", strconv.FormatInt(taken.Unix(), 10))
		if err == nil {
			marked.Store(true)
		} else if session.ErrorCode(err) == "ERR" && Unavailable(err) { // this server has no such metric
			return nil
		}
		return err
	})
	if err != nil && !marked.Load() {
		return []string{fmt.Sprintf("the nodes' metrics do not show this backup: %v", err)}
	}
	return nil
}
