package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/remedy"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/persist"
)

// The append only file. persist.AOF writes and loads it; here it is given the stream, the commands and
// the clients that wait.

// aofSettings is what the append only file asks for at every write.
func (n *node) aofSettings(v *config.Values) persist.AOFSettings {
	st := *n.aofNow.from(v, n.aofSettingsOf)
	if st.Fsync == persist.FsyncAlways && n.files.FsyncRelaxed() {
		st.Fsync = persist.FsyncEverySec
	}
	return st
}

func (n *node) aofSettingsOf(v *config.Values) persist.AOFSettings {
	return persist.AOFSettings{
		Dir: v.Dir, DirName: v.AppendDirname, Filename: v.AppendFilename, Fsync: fsyncPolicies[v.AppendFsync],
		NoFsyncOnRewrite: v.NoAppendfsyncOnRewrite, RewritePercentage: v.AutoAOFRewritePercentage, RewriteMinSize: v.AutoAOFRewriteMinSize,
		LoadTruncated: v.AOFLoadTruncated, RDBPreamble: v.AOFUseRDBPreamble, IncrementalSync: v.AOFRewriteIncrementalFsync,
		Timestamps: v.AOFTimestampEnabled, KeepHistory: v.AOFDisableAutoGC, DeferRelayed: !host.IsStrict(v),
		Positions: v.ClusterEnabled || v.AOFChecksums, RecordChecksums: v.AOFChecksums, KeyAtStart: v.ClusterEnabled,
		Compress: v.RDBCompression, Checksum: v.RDBChecksum, Policy: clockPolicy(v), Pace: n.savePace(),
		MaxPreImageBytes: preImageBound(v),
	}
}

var fsyncPolicies = map[config.AppendFsync]persist.FsyncPolicy{
	config.FsyncAlways: persist.FsyncAlways, config.FsyncEverySecond: persist.FsyncEverySec, config.FsyncNo: persist.FsyncNo,
}

// aofObserver implements persist.AOFObserver.
type aofObserver struct{ n *node }

func (o aofObserver) Synced(total int64) {
	o.n.commits.Synced(total)
	o.n.repl.AOFSynced()
	o.Wrote() // the AOF may have stopped writing
}

func (o aofObserver) Wrote() {
	o.n.commits.Wrote()
	o.n.srv.LogChanged()
	o.n.aofWrote.Notify()
}

func (o aofObserver) Complete(complete bool) { o.n.files.AOFComplete(complete) }

func (o aofObserver) Latency(event string, took time.Duration) {
	observer{&o.n.front}.Worked(event, took.Nanoseconds())
}

func (o aofObserver) Fatal(error) { o.n.finish(1) }

// HealthChanged refuses client writes while the file cannot be written, and accepts them again afterwards.
func (o aofObserver) HealthChanged() {
	o.n.refreshGates()
	o.n.changed.Notify()
}

// WriteFailed refuses client writes. A replica cannot refuse its primary's writes, so it exits unless
// replica-ignore-disk-write-errors is set.
func (o aofObserver) WriteFailed() {
	o.HealthChanged()
	o.Wrote()
	n := o.n
	if n.aof.Failed() == nil || !n.repl.IsReplica() || n.holdsStream() {
		return
	}
	if n.cfg.Now().ReplicaIgnoreDiskWriteErrors {
		n.log.Warning("Replica is applying a command even though it is unable to write to disk.")
		return
	}
	n.log.Warning("Replica was unable to write command to disk.")
	n.finish(1)
}

// loadAOF loads the append only file. The error is persist.ErrNoAOF when there is none.
func (n *node) loadAOF(ctx context.Context) (persist.AOFLoadResult, error) {
	v := n.cfg.Now()
	var libs collector
	applier := n.disp.NewApplier(session.InReplay)
	apply := func(argv [][]byte) error {
		err := applier.Apply(argv)
		if err != nil && errors.Is(err, command.ErrRuleAcrossSlots) {
			n.replayedSplitRule.Store(true)
		}
		return err
	}
	baseLoaded := func() error {
		if v.ClusterEnabled {
			count, _, _ := n.store.RulesAcrossSlots(nowMs())
			n.replayedSplitRule.Store(count > 0)
		}
		return n.libraries.replace(libs.code)
	}
	got, err := n.aof.Load(ctx, n.loader, persist.AOFLoad{
		Apply: apply, Ahead: applier.Ahead, Reset: applier.Reset,
		Known:            func(name []byte) bool { cmd, _ := n.table.FindJournaled([][]byte{name}); return cmd != nil },
		ClusterDatabases: clusterDatabases(v),
		Loaded:           baseLoaded,
		Base: persist.LoadOptions{
			SkipChecksum: !v.RDBChecksum || n.noChecksum.Load(), Policy: clockPolicy(v),
			Pace: n.loadPace(), Library: libs.add, Migration: n.migration.load, Limits: limitsOf(v),
		},
	})
	if err != nil {
		return got, err
	}
	n.saver.MarkClean()
	return got, nil
}

// startAOF begins to write it, behind what was loaded.
func (n *node) startAOF(v *config.Values) error {
	if !v.AppendOnly {
		return nil
	}
	if !n.shard.State().Damaged { // else resumePersistence starts it
		if err := n.openAOF(); err != nil {
			return err
		}
	}
	n.commitFollows(n.cfg.Now()) // openAOF may have given the AOF up
	return nil
}

func lockAOF(lock *aof.Lock, v *config.Values, log *logging.Log) error {
	defer lock.Sign(holderOf(v).String())
	return lock.AcquireOrWarn(v.Dir, v.AppendDirname, v.AppendFilename, func(why error) {
		advice := cmp.Or(remedy.Unwritable(v.Dir), "If another user owns the lock file, delete it and restart")
		log.Warning("The append only file is not locked against a second server: %v. %s", why, advice)
	})
}

// switchAOF is CONFIG SET appendonly.
func (n *node) switchAOF(v *config.Values) error {
	if v.AppendOnly {
		if err := lockAOF(&n.aofLock, v, n.log); err != nil {
			return err
		}
		n.markers.AOFEnabled()
	}
	if err := n.fsyncChanged(v); err != nil {
		return err
	}
	if !v.AppendOnly {
		n.aof.Disable()
		n.files.DisownAOF()
		n.aofLock.Release()
		n.changed.Notify()
		return nil
	}
	if n.shard.State().Damaged {
		return nil // resumePersistence starts it
	}
	if err := n.aof.Enable(); err != nil {
		n.log.Warn("{error}", zap.Error(err))
		return errors.New("Unable to turn on AOF. Check server logs.")
	}
	return nil
}

// fsyncChanged is CONFIG SET appendfsync.
func (n *node) fsyncChanged(v *config.Values) error {
	if !v.AppendOnly || v.AppendFsync != config.FsyncAlways {
		// Before anything is acknowledged that the mark would vouch for.
		if err := n.files.RenewProof(); err != nil {
			return err
		}
	}
	n.commitFollows(v)
	n.goes(n.files.MarkAlways)
	return nil
}

// maxDeferredBytes is how much of its primary's stream a replica leaves unwritten without asking for a write. It keeps a fast
// stream from using up the room that the replica has for a slow disk.
const maxDeferredBytes = 256 << 10

// awaitApplying returns when more of our primary's stream may be applied, or done is closed. The stream stops for a slow disk
// before event loops do, so that a replica goes on answering.
func (n *node) awaitApplying(done <-chan struct{}) {
	n.changed.Await(done, func() bool { return !n.holdsStream() })
	if n.aof.Lag() > maxDeferredBytes {
		n.aof.Commit()
		n.awaitAOF(done, func() bool { return n.aof.Lag() > persist.MaxAOFLag/2 })
	}
	n.disp.AwaitUnpaused(done)
}

func (s saver) RewriteAOF(later bool) (bool, resp.Error) {
	scheduled, err := s.n.persist.Rewrite(later)
	if err != nil {
		return false, admin.ErrRewriteInProgress
	}
	return scheduled, ""
}

func (s saver) LoadAOF(done func(resp.Error)) {
	s.n.goes(func() { done(s.n.reloadAOF()) })
}

// reloadAOF is DEBUG LOADAOF. The node ends when the file cannot be loaded, as Redis does: there is nothing to
// go on with.
func (n *node) reloadAOF() resp.Error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	thaw := n.repl.Freeze()
	defer thaw()
	n.setLoading(shard.LoadReload, true)
	defer n.setLoading(shard.LoadReload, false)
	n.disp.Fence(nowMs())
	err := n.aof.Flush(false)
	if err == nil {
		defer n.repl.Quiesce()() // no snapshot may begin with a part of the data
		n.empty()
		_, err = n.loadAOF(context.Background())
	}
	if err != nil && !errors.Is(err, persist.ErrNoAOF) {
		n.log.Warn("{error}", zap.Error(err))
		n.finish(1)
		return resp.Errorf("ERR Error trying to load the AOF files, check server logs: %v", err)
	}
	return ""
}

func (d debugger) SetAOFFlushSleep(t time.Duration) { d.n.aof.SetFlushSleep(t) }

// clusterDatabases is the number of databases, or 0 outside cluster mode.
func clusterDatabases(v *config.Values) int {
	if !v.ClusterEnabled {
		return 0
	}
	return int(v.Databases)
}
