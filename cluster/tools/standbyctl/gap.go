package standbyctl

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
	"github.com/sextantdb/sextant/store/slot"
)

// gapRefusal is a result of checkGap. It holds until the role changes or the log has another gap.
type gapRefusal struct {
	epoch, gap int64
	err        error
}

// checkGap fails if the source appears to have lost its data in a gap, so that the standby may be the last good copy. gap is the
// last Start before the base to load. Every base since the standby's position counts, because clients refill an empty source.
func (f *standbyFollower) checkGap(ctx context.Context, c *session.Cluster, gap int64) error {
	if f.role.State != standby.Standby || f.role.Archive != f.log.Last.Archive || f.options.AcceptGap == gap {
		return nil
	} else if f.refused.epoch == f.role.Epoch && f.refused.gap == gap {
		return f.refused.err
	}
	lanes, _, err := standbyclient.Survey(ctx, c)
	applied := f.role.Start.Seq
	for _, l := range lanes {
		applied = max(applied, l.At.Seq)
	}
	if err != nil || gap <= applied {
		return err
	}
	keys, err := keysPerSlot(ctx, lanes)
	if err != nil {
		return err
	}
	bases, err := f.log.Bases(ctx)
	if err != nil {
		return err
	}
	for _, b := range slices.Backward(bases) {
		if b.Err != nil || b.Seq <= applied {
			continue
		}
		a, err := archive.Open(ctx, b.At)
		if err != nil {
			return err
		}
		if loss := checkKeyCounts(a.Shards, keys); loss != nil {
			f.refused = gapRefusal{f.role.Epoch, gap, fmt.Errorf("the standby keeps its data, because the active cluster may have restarted empty: %w. "+
				"To use the standby's data, run sextant cluster promote --detach. To discard it, run sextant cluster restore --follow --accept-gap %d", loss, gap)}
			return f.refused.err
		}
	}
	return nil
}

func keysPerSlot(ctx context.Context, lanes []*standbyclient.Lane) (*[slot.Count]int64, error) {
	keys := new([slot.Count]int64)
	for _, l := range lanes {
		contents, err := l.Remote.ContentsOf(ctx, &l.Slots.Set)
		l.Remote.Disconnect()
		if err != nil {
			return nil, err
		}
		for s, c := range contents {
			keys[s] = c.Keys
		}
	}
	return keys, nil
}

// checkKeyCounts fails if a shard of a base has less than half of the standby's keys in its slots. A busy shard that has restarted
// empty has new keys by the time of the base.
func checkKeyCounts(shards []archive.Shard, keys *[slot.Count]int64) error {
	for _, shard := range shards {
		var have int64
		for _, r := range shard.Slots {
			for _, n := range keys[r[0] : r[1]+1] {
				have += n
			}
		}
		if 2*shard.Keys < have {
			return fmt.Errorf("a newer base has %d keys of %s, and the standby has %d", shard.Keys, shard.Addr, have)
		}
	}
	return nil
}
