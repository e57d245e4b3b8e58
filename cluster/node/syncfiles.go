package node

import (
	"context"
	"errors"
	"sync"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
)

// syncFiles implements repl.SyncFiles. Its fields are immutable after newNode.
type syncFiles struct {
	// autoSave is held from the check that memory is complete until an automatic save or rewrite has started.
	autoSave sync.Mutex

	files  *persist.Manager
	dir    *datadir.Dir
	shard  *host.ShardDriver
	config func() *config.Values

	// The data in memory.
	clear       func() error
	loadAOF     func(context.Context) (persist.AOFLoadResult, error)
	loadOptions func(*config.Values, *collector) persist.LoadOptions
	libraries   libraries
	changed     func()
}

func newSyncFiles(n *node) syncFiles {
	return syncFiles{
		files: n.persist, dir: &n.files, shard: n.shard, config: n.cfg.Now, loadAOF: n.loadAOF, libraries: n.libraries,
		clear: func() error {
			n.empty()
			n.migration.clear()
			return n.libraries.replace(nil)
		},
		loadOptions: func(v *config.Values, libs *collector) persist.LoadOptions {
			return persist.LoadOptions{
				KeepExpired: true, SkipChecksum: !v.RDBChecksum, Policy: clockPolicy(v),
				Pace: n.loadPace(), Library: libs.add, Migration: n.migration.load, Limits: limitsOf(v),
			}
		},
		changed: func() { n.disp.Changed(nowMs()) },
	}
}

// cancelSaves ends the snapshots that would keep the old data in memory, or store a partial load. REQUIRES: the node is loading.
func (s *syncFiles) cancelSaves() {
	s.autoSave.Lock()
	defer s.autoSave.Unlock()
	s.files.AOF.CancelRewrite(errors.New("a full sync is replacing the data"))
	s.files.Saver.Cancel()
}

// WantsBase refuses a file that may hold skipped module keys, because the AOF must also load without that setting.
func (s *syncFiles) WantsBase() bool { return s.files.AOF.CanAdopt() && !s.config().RDBSkipModuleKeys }

func (s *syncFiles) AdoptBase(path string, install func(cut func()) error) error {
	return s.files.AOF.AdoptBase(path, install)
}

// CanReload is false on a standalone node, which stays empty as Redis does.
func (s *syncFiles) CanReload() bool {
	return s.config().ClusterEnabled && reloadable(datadir.PositionOf(s.dir.End()), s.shard.State())
}

// reloadable reports whether files that end at a position are a usable copy of the node's current shard.
func reloadable(at *shard.Position, node *shard.State) bool {
	return at != nil && !node.Damaged && !at.Marker.Marker.IsZero() && at.Marker.Shard == node.Shard
}

func (s *syncFiles) Reload(ctx context.Context, discard func(), loaded func(rdb.Replication)) error {
	defer s.changed()
	s.shard.Step(shard.Load{Kind: shard.LoadFallback, On: true})
	defer s.shard.Step(shard.Load{Kind: shard.LoadFallback})
	discard()
	at, err := s.load(ctx)
	if err == nil && at == nil {
		err = errors.New("the files have no replication position")
	}
	if err != nil {
		return errors.Join(err, s.clear())
	}
	s.files.Saver.MarkClean()
	loaded(*at)
	return nil
}

func (s *syncFiles) load(ctx context.Context) (*rdb.Replication, error) {
	if err := s.clear(); err != nil {
		return nil, err
	}
	v := s.config()
	if s.dir.LoadsAOF() {
		got, err := s.loadAOF(ctx)
		s.libraries.replaced()
		return got.Replication, err
	}
	var libs collector
	got, err := s.files.Loader.File(ctx, v.Path(v.DBFilename), s.loadOptions(v, &libs))
	if err != nil {
		return nil, err
	}
	return got.Replication, s.libraries.replace(libs.code)
}
