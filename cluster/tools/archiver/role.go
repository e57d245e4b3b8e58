package archiver

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

// admit waits until the cluster may continue the log, and updates head. It fences a cluster whose generation has ended.
func (a *archiver) admit(ctx context.Context, c *session.Cluster, head *archive.Header) error {
	for end := (standbyclient.LogEnd{Log: a.log, Last: *head}); ; *head = end.Last {
		info, err := c.Entry.Info(ctx, "INFO", "standby", "archive")
		l, id := standbyclient.DescribeLog(head), a.source.ClusterID()
		switch readOnly := info[health.FieldStandbyReadOnly] == "1"; {
		case err != nil:
			return err
		case head.Seq == 0 && readOnly:
			return errors.New("a standby cannot begin an archive")
		case l.Owner == id && l.SealedBy == "":
			return nil
		case l.Owner == id || readOnly:
			a.bases.stop()
			a.source.KeepMembersCurrent(ctx)
			a.events.Add("this cluster is not the active one; waiting")
		case info[health.FieldArchiveID] != l.Archive:
			return session.Permanent(fmt.Errorf("%s is the archive of cluster %s, not of cluster %s", a.log.Path, l.Owner, id))
		default:
			if fenced, err := standbyclient.Fence(ctx, c.Entry, l); err != nil {
				return fmt.Errorf("cluster %s was promoted, but this cluster cannot be fenced: %w", l.Owner, err)
			} else if fenced {
				a.events.Add(standbyclient.DescribeFence(l))
			}
		}
		sleep.For(ctx, ObjectInterval/2) // a bucket sends no notifications
		if err := end.Poll(ctx, ObjectInterval/2); err != nil {
			return err
		}
	}
}

// taken reports whether another writer has created an object. While a shard is down, the archiver appends nothing, and must still
// notice a seal. The next append reports a failure of the storage.
func (a *archiver) taken(ctx context.Context, seq int64) bool {
	ctx, stop := context.WithTimeout(ctx, standbyclient.FenceTimeout)
	defer stop()
	_, err := a.log.Header(ctx, seq)
	return err == nil
}

// FinalTick is a tick by which the feed has all writes of a demoted cluster, and the epoch of that role.
type FinalTick struct {
	Tick  feed.Tick
	Epoch int64
}

// Demotion lets a planned switchover know when the log is complete. It is safe for concurrent use.
type Demotion struct {
	Drained atomic.Pointer[FinalTick] // set by the statePoller, after it has queued the last state; nil once the cluster writes again
	queued  atomic.Pointer[FinalTick] // set by collectTicks, at the first tick that has that state too
}

var errSuperseded = errors.New("the cluster has become a standby")

// drain returns nil unless the cluster is newly demoted.
func (d *Demotion) drain(ctx context.Context, source *Source, c *session.Cluster) (*FinalTick, error) {
	info, err := c.Entry.Info(ctx, "INFO", "standby")
	if state := standby.State(info[health.FieldStandbyRole]); state == standby.Standby && d.Drained.Load() != nil {
		return nil, errSuperseded
	} else if state != standby.Demoted {
		if state == standby.Active {
			d.Drained.Store(nil)
		}
		return nil, err
	}
	role, err := standbyclient.SwapRole(ctx, c.Entry, standby.Role{})
	if last := d.Drained.Load(); err != nil || role.State != standby.Demoted || last != nil && last.Epoch == role.Epoch {
		return nil, err
	}
	cut, err := DrainWrites(ctx, source, c, role)
	return &FinalTick{cut.Tick, role.Epoch}, err
}

// Reach reports whether tick is the first to complete drained, which was loaded before the tick's state was queued.
func (d *Demotion) Reach(drained *FinalTick, tick feed.Tick) bool {
	if drained == nil || tick < drained.Tick || d.EpochAt(tick) == drained.Epoch {
		return false
	}
	d.queued.Store(&FinalTick{tick, drained.Epoch})
	return true
}

// EpochAt returns Header.Final for an object that ends with tick.
func (d *Demotion) EpochAt(tick feed.Tick) int64 {
	if final, drained := d.queued.Load(), d.Drained.Load(); final != nil && drained != nil && final.Epoch == drained.Epoch && tick >= final.Tick {
		return final.Epoch
	}
	return 0
}
