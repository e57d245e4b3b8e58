package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// dataFiles implements transfer.Files. It is safe for concurrent use.
type dataFiles struct {
	n        *Node
	exports  string                    // the path of the export log, which stays beside the cluster state file
	syncedAt atomic.Pointer[time.Time] // when the last successful Store began, if it synced the append-only file
}

func newDataFiles(n *Node) *dataFiles {
	v := n.cfg.Now()
	return &dataFiles{n: n, exports: v.Path(v.ClusterConfigFile) + ".exports"}
}

func (f *dataFiles) Logged() bool { return f.n.cfg.Now().AppendOnly }

func (f *dataFiles) Persistent() bool {
	return f.Logged() || len(f.n.cfg.Now().Save) > 0 || !f.n.saver.SavedAsOf().IsZero()
}

func (f *dataFiles) Exist() bool {
	v := f.n.cfg.Now()
	if v.AppendOnly || f.n.persist.Saving() {
		return true
	}
	_, err := os.Stat(v.Path(v.DBFilename))
	return !errors.Is(err, fs.ErrNotExist)
}

func (f *dataFiles) ScheduleSave() {
	if len(f.n.cfg.Now().Save) > 0 {
		f.n.saver.Schedule()
	}
}

func (f *dataFiles) AsOf() time.Time {
	if !f.Logged() {
		return f.n.saver.SavedAsOf()
	}
	if at := f.syncedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (f *dataFiles) Store(ctx context.Context) error {
	n, began, saveStarted := f.n, time.Now(), false
	for {
		changed := n.changed.next()
		v, saving := n.cfg.Now(), n.persist.Saving()
		switch {
		case f.AsOf().After(began):
			return nil
		case n.shard.filling(), n.stopping():
		case v.AppendOnly:
			if done, err := f.syncLog(v, saving); done || err != nil {
				return err
			}
		case saving:
		case saveStarted && n.saver.Failed():
			return errors.New("the background save failed; see the log of the node")
		default:
			_, err := n.persist.BGSave(false)
			saveStarted = err == nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		}
	}
}

// syncLog syncs the append-only file under any appendfsync, unless it has no base yet or fsync is suspended.
func (f *dataFiles) syncLog(v *Values, saving bool) (done bool, _ error) {
	aof, began := f.n.aof, time.Now()
	usable := func() bool { _, on := aof.Fsynced(); return on && !aof.Waiting() }
	if !usable() || v.NoAppendfsyncOnRewrite && (saving || aof.Rewriting()) {
		return false, nil
	}
	if err := aof.Flush(true); err != nil || !usable() {
		return false, err
	}
	f.syncedAt.Store(&began)
	return true, nil
}

// ReadExports ignores the log after a restore, because the operator has replaced the files that it describes.
func (f *dataFiles) ReadExports() ([]byte, error) {
	if f.n.shard.State().Restoring {
		if err := removeDurably(f.exports); err != nil {
			return nil, err
		}
	}
	return os.ReadFile(f.exports)
}

func (f *dataFiles) WriteExports(text []byte) error {
	if text == nil {
		return removeDurably(f.exports)
	}
	return config.ReplaceFile(f.exports, string(text))
}
