package backup

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// BaseHooks make a backup the base of a log.
type BaseHooks struct {
	OnCut    func(feed.Position) error // gets the position of the snapshots, before they are received
	Retrying func(error)
}

// cutFeed ends a tick on paused primaries, at the positions of their snapshots.
func cutFeed(ctx context.Context, primaries []*session.Remote, positions []follow.Position) (feed.Position, error) {
	shards := make([]feed.Primary, len(primaries))
	for i, r := range primaries {
		shards[i].At = positions[i]
		shards[i].Call = func(ctx context.Context, argv ...string) (resp.Value, error) {
			return r.Call(ctx, session.QueryTimeout, argv...)
		}
	}
	return feed.Cut(ctx, shards)
}

// Attach returns the options of a backup that calls the hooks.
func (h *BaseHooks) Attach(o BackupOptions) BackupOptions {
	o.base = h
	return o
}

// ForStandby returns the options of a restore that replaces the data of a read-only standby.
func ForStandby(o RestoreOptions) RestoreOptions {
	o.Flush, o.standby = true, true
	return o
}
