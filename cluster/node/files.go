package node

import (
	"cmp"
	"errors"
	"os"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
)

// This file gives datadir.Dir its inputs, and passes its decisions to replication and admission.

func fileSettings(v *config.Values) datadir.Settings {
	return datadir.Settings{
		Dir: v.Dir, DBFilename: v.DBFilename, AppendDirname: v.AppendDirname, AppendFilename: v.AppendFilename,
		StateFile: v.Path(v.ClusterConfigFile), Cluster: v.ClusterEnabled, AppendOnly: v.AppendOnly,
		FsyncAlways: v.AppendFsync == config.FsyncAlways, NoFsyncOnRewrite: v.NoAppendfsyncOnRewrite, SavePoints: len(v.Save) > 0,
		DefaultAOF: !v.Explicit.AppendOnly,
	}
}

func newDataFiles(n *node) *datadir.MigrationFiles {
	return &datadir.MigrationFiles{
		Dir: &n.files, Changed: n.changed.Next,
		Busy:      func() bool { return n.shard.Filling() || n.stopping() },
		Restoring: func() bool { return n.shard.State().Restoring },
	}
}

func (s replStorage) KeepFiles(current *rdb.Replication, primaryHas func(*rdb.Replication) bool) {
	switch n := s.n; {
	case n.shard.State().Damaged:
		n.files.KeepDamaged()
	case n.store.TotalKeys() > 0 || len(n.libraries.all()) > 0 || n.repl.Flushed():
		n.files.KeepIfDiverged(current, primaryHas)
	}
}

func (s replStorage) FileReceived() { s.n.files.ReceivedRDB() }

func (s replStorage) SyncFailed(err error) { s.n.files.ReleaseKeptIfFull(err) }

// saveResumePoint runs at shutdown, after the AOF was made durable up to the journal total flushed.
func (n *node) saveResumePoint(flushed int64) {
	release := n.repl.Quiesce()
	var t store.Txn
	t.BeginAll(n.store, nowMs())
	at, end := n.repl.ResumePosition(), n.repl.Stream.End()
	t.End()
	release()
	n.acceptBackup()
	if end == flushed {
		n.files.SaveResumePoint(at)
	}
}

func (n *node) acceptBackup() {
	history, _ := n.repl.Stream.History()
	n.files.AcceptBackup(history.ID)
}

// resumeFromAOF tells replication about the loaded AOF, whose annotations end at position at (nil if unknown).
// replayed means that every command in it succeeded.
func (n *node) resumeFromAOF(v *config.Values, at *rdb.Replication, replayed, replica bool) {
	if at != nil && v.ClusterEnabled {
		at.Offset = max(at.Offset, n.boot.Recovery.Offset)
	}
	if exact := n.files.ResumePoint(); exact != nil && replayed && n.repl.Resume(*exact, replica) == nil {
		return
	}
	n.repl.SetAncestor(at)
	if at != nil && v.ClusterEnabled {
		n.repl.ResumeOffset(*at)
	}
}

// openAOF starts the AOF. On a full disk the node refuses writes until there is space.
func (n *node) openAOF() error {
	err := n.files.OpenAOF(n.loadCtx)
	if errors.Is(err, datadir.ErrNoDefaultAOF) {
		n.giveUpAOF(err)
		return nil
	}
	if err != nil || n.files.Full() == nil {
		return err
	}
	n.refreshGates()
	n.goes(func() {
		if n.files.AwaitSpace(n.quit, func() { n.commitFollows(n.cfg.Now()) }) {
			n.changed.Notify()
			n.refreshGates()
			n.log.Notice("Writes are accepted again.")
		}
	})
	return nil
}

// aofError is the reason why clients' writes cannot go to the AOF, or nil.
func (n *node) aofError() error {
	if err := n.files.Full(); err != nil {
		return err
	}
	return cmp.Or(n.aof.Failed(), n.aof.BaseFailed())
}

// holdsStream reports whether a replica must wait for disk space before it applies its primary's writes.
func (n *node) holdsStream() bool {
	if n.files.Full() == nil {
		return false
	}
	v := n.cfg.Now()
	return !v.ReplicaIgnoreDiskWriteErrors || v.AppendFsync == config.FsyncAlways
}

// changeDir applies CONFIG SET dir.
func (n *node) changeDir(old, v *config.Values) error {
	if !n.cfg.Embedded {
		if err := os.Chdir(v.Dir); err != nil {
			return config.Strerror(err)
		}
	}
	if old.AppendOnly && v.AppendOnly {
		n.log.Warn("The AOF stays in {dir} until appendonly is turned off and on again. Do that before restarting with the new dir.",
			zap.String("dir", old.Dir))
	}
	if v.ClusterEnabled {
		n.log.Warn("{file} stays in {dir}. Stop the node and move the file before restarting with the new dir.",
			zap.String("file", v.ClusterConfigFile), zap.String("dir", old.Dir))
	}
	return n.files.Moved(fileSettings(old), fileSettings(v))
}
