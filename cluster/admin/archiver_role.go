package admin

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/internal/recovery/standby"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/feed"
)

// admit waits until the cluster may continue the log, and updates head. It fences a cluster whose generation has ended.
func (a *archiver) admit(ctx context.Context, c *cluster, head *archive.Header) error {
	for end := (logEnd{Log: a.log, head: *head}); ; *head = end.head {
		info, err := c.entry.info(ctx, "INFO", "standby", "archive")
		l, id := describeLog(head), a.source.clusterID()
		switch readOnly := info[health.FieldStandbyReadOnly] == "1"; {
		case err != nil:
			return err
		case head.Seq == 0 && readOnly:
			return errors.New("a standby cannot begin an archive")
		case l.Owner == id && l.SealedBy == "":
			return nil
		case l.Owner == id || readOnly:
			a.bases.stop()
			a.events.add("this cluster is not the active one; waiting")
		case info[health.FieldArchiveID] != l.Archive:
			return permanentError{fmt.Errorf("%s is the archive of cluster %s, not of cluster %s", a.log.Path, l.Owner, id)}
		default:
			if fenced, err := c.entry.fence(ctx, l); err != nil {
				return fmt.Errorf("cluster %s was promoted, but this cluster cannot be fenced: %w", l.Owner, err)
			} else if fenced {
				a.events.add(describeFence(l))
			}
		}
		sleep(ctx, objectInterval/2) // a bucket sends no notifications
		if err := end.refresh(ctx); err != nil {
			return err
		}
	}
}

// taken reports whether another writer has created an object. While a shard is down, the archiver appends nothing, and must still
// notice a seal. The next append reports a failure of the storage.
func (a *archiver) taken(ctx context.Context, seq int64) bool {
	ctx, stop := context.WithTimeout(ctx, fenceTimeout)
	defer stop()
	_, err := a.log.Header(ctx, seq)
	return err == nil
}

// finalTick is a tick by which the feed has all writes of a demoted cluster, and the epoch of that role.
type finalTick struct {
	tick  feed.Tick
	epoch int64
}

// demotion lets a planned switchover know when the log is complete. It is safe for concurrent use.
type demotion struct {
	drained atomic.Pointer[finalTick] // set by the statePoller, after it has queued the last state; nil once the cluster writes again
	queued  atomic.Pointer[finalTick] // set by collectTicks, at the first tick that has that state too
}

var errSuperseded = errors.New("the cluster has become a standby")

// drain returns nil unless the cluster is newly demoted.
func (d *demotion) drain(ctx context.Context, source *archiveSource, c *cluster) (*finalTick, error) {
	info, err := c.entry.info(ctx, "INFO", "standby")
	if state := standby.State(info[health.FieldStandbyRole]); state == standby.Standby && d.drained.Load() != nil {
		return nil, errSuperseded
	} else if state != standby.Demoted {
		if state == standby.Active {
			d.drained.Store(nil)
		}
		return nil, err
	}
	role, err := c.entry.swapRole(ctx, standby.Role{})
	if last := d.drained.Load(); err != nil || role.State != standby.Demoted || last != nil && last.epoch == role.Epoch {
		return nil, err
	}
	cut, err := drainWrites(ctx, source, c, role)
	return &finalTick{cut.Tick, role.Epoch}, err
}

// reach reports whether tick is the first to complete drained, which was loaded before the tick's state was queued.
func (d *demotion) reach(drained *finalTick, tick feed.Tick) bool {
	if drained == nil || tick < drained.tick || d.epochAt(tick) == drained.epoch {
		return false
	}
	d.queued.Store(&finalTick{tick, drained.epoch})
	return true
}

// epochAt returns Header.Final for an object that ends with tick.
func (d *demotion) epochAt(tick feed.Tick) int64 {
	if final, drained := d.queued.Load(), d.drained.Load(); final != nil && drained != nil && final.epoch == drained.epoch && tick >= final.tick {
		return final.epoch
	}
	return 0
}
