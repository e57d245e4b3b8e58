package node

import (
	"context"
	"errors"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/shard/commit"
)

func newSearch(n *node) *search.Service {
	return search.New(search.Deps{
		Store: n.store, Spawn: n.goes,
		Loading:     func() bool { return n.shard.State().Admission.Loading },
		Partial:     func() bool { return n.shard.Partial() },
		OutOfMemory: func() bool { return n.disp.OutOfMemory() },
		MaxMemory:   func() int64 { return n.cfg.Now().MaxMemory },
		Room:        func() int64 { return n.cfg.Now().MaxMemory - n.store.UsedBytes() - n.besidesNow() },
		Eviction:    n.store.EvictionScope,
		WorkingRoom: func() int64 { return n.disp.Budget().Room() },
		DataRoom: func() int64 {
			working, maxMemory := n.disp.Budget(), n.cfg.Now().MaxMemory
			if !working.Limited() {
				return math.MaxInt64 / 2
			}
			return maxMemory - n.store.UsedBytes() - n.besidesNow() + working.Used() - working.Uncounted(maxMemory)
		},
		Evicts: func() bool {
			v := n.cfg.Now()
			return n.store.Evictable(n.store.EvictionScope().Policy) && !v.ImportMode && !n.shard.State().Admission.Standby
		},
		Writes: func() search.Writes { return n.disp },
		Commit: func(ctx context.Context) error {
			if n.shard.State().Strict {
				return n.awaitCommitOfRead(ctx)
			}
			if !n.commits.Fsync() {
				return nil
			}
			err := n.commits.Wait(ctx, commit.Synced)
			if errors.Is(err, commit.ErrDemoted) || errors.Is(err, commit.ErrNoAOF) {
				return nil // the reads of a replica do not wait
			}
			return err
		},
		Finished: func(argv [][]byte, client string, took time.Duration) {
			if n.slowlog.Slow(took.Microseconds()) {
				n.slowlog.Add(time.Now().Unix(), took.Microseconds(), argv, client, "")
			}
		},
		Defaults: func() search.Defaults {
			v := n.cfg.Now()
			return search.Defaults{Dialect: v.SearchDialect, Timeout: time.Duration(min(v.SearchTimeout, math.MaxInt32)) * time.Millisecond}
		},
		Skipped: func(err error) { n.log.Warn("Search definitions are skipped: {error}", zap.Error(err)) },
		GraphDir: func() (string, bool) {
			v := n.cfg.Now()
			return v.Path(v.DBFilename + ".graphs"), len(v.Save) > 0 || v.AppendOnly || n.files.HasRDB()
		},
		GraphFailed: func(err error) { n.log.Warn("The cache of vector graphs is not used: {error}", zap.Error(err)) },
	})
}
