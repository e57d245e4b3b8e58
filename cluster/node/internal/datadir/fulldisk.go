package datadir

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// fullDisk is the state of a node with an AOF that has started on a full disk. It serves reads and refuses
// writes until there is space, instead of failing on its first write.
type fullDisk struct {
	// cause is the error that clients' writes are refused with; nil once the AOF works.
	cause atomic.Pointer[error]
	// relaxed makes appendfsync always act as everysec, so that deleting an expired key neither ends the
	// process nor blocks replies. Invariant: relaxed implies cause != nil, so no client write depends on it.
	relaxed atomic.Bool
}

const (
	probeBytes    = 16 << 10
	probeInterval = time.Second
)

// IsFull reports whether err means that the disk or the quota is full.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// probeSpace writes and deletes a small file beside the AOF. It returns an error only if the disk is full.
func (d *Dir) probeSpace(v Settings) error {
	dir := v.path(v.AppendDirname)
	if _, err := d.fs.Stat(dir); err != nil {
		dir = v.Dir
	}
	path := filepath.Join(dir, "temp-"+v.AppendFilename+".probe")
	defer func() { _ = d.fs.Remove(path) }()
	if err := d.fs.writeUnsynced(path, make([]byte, probeBytes)); IsFull(err) {
		return err
	}
	return nil
}

// OpenAOF is AOF.Open, except that a full disk only postpones writes. If Full then returns an error, run AwaitSpace.
// It can return ErrNoDefaultAOF.
func (d *Dir) OpenAOF(ctx context.Context) error {
	v, loadedAOF := d.settings(), d.aof.Present()
	if d.aofOnDisk(v) == nil && d.fs.Mkdir(v.path(v.AppendDirname)) == nil {
		d.aofIsCurrent() // a crash must not leave a first base without an owner and a record
	}
	err := d.aof.Open(ctx)
	switch {
	case err != nil && ctx.Err() == nil && v.MayForgoAOF() && (!loadedAOF || isReadOnly(err)):
		if !loadedAOF {
			d.DisownAOF()
			_ = d.fs.removeDurably(resumePath(v)) // there is no AOF for it to describe
		}
		return noDefaultAOF(err)
	case IsFull(err):
		d.aof.OpenLater()
	case err != nil:
		return err
	default:
		d.aofIsCurrent()
		if err = d.probeSpace(v); err == nil {
			return nil
		}
	}
	d.log.Warn("The disk is full. Writes are refused until there is space: {error}", zap.Error(err))
	d.fullDisk.cause.Store(&err)
	d.fullDisk.relaxed.Store(true)
	return nil
}

// AwaitSpace returns true once the AOF works, or false when quit is closed. It calls applyFsync after FsyncRelaxed has ended and
// before Full does. It polls, because the system does not signal free space.
func (d *Dir) AwaitSpace(quit <-chan struct{}, applyFsync func()) bool {
	d.ReleaseKeptIfFull(d.Full())
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-quit:
			return false
		case <-tick.C:
		}
		v := d.settings()
		if !v.AppendOnly || d.probeSpace(v) == nil && !d.aof.Waiting() && d.aof.Flush(true) == nil {
			break
		}
	}
	d.fullDisk.relaxed.Store(false)
	applyFsync()
	d.MarkAlways()
	d.fullDisk.cause.Store(nil)
	return true
}

// Full returns the error with which writes are refused since a start on a full disk, or nil.
func (d *Dir) Full() error {
	if err := d.fullDisk.cause.Load(); err != nil {
		return *err
	}
	return nil
}

// FsyncRelaxed reports whether appendfsync always must act as everysec.
func (d *Dir) FsyncRelaxed() bool { return d.fullDisk.relaxed.Load() }
