package standbyctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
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
	base := f.base.contents
	loss, err := findLostShard(ctx, f.log.Header, applied, gap, gapEvidence{keys, &base.SlotKeys, base.ReceivedFrom})
	if loss == "" && err == nil {
		loss, err = findEmptiedShard(ctx, f.log.Log, applied, keys)
	}
	if loss == "" {
		return err
	}
	f.refused = gapRefusal{f.role.Epoch, gap, fmt.Errorf("the standby keeps its data, because %s. To use the standby's data, run "+
		"sextant cluster promote --detach. To discard it, run sextant cluster restore --follow --accept-gap %d", loss, gap)}
	return f.refused.err
}

// gapEvidence compares the standby with the base that would replace its data.
type gapEvidence struct {
	standbyKeys, baseKeys *[slot.Count]int64
	receivedFrom          func(shardID string) slot.Set // see archive.Contents.ReceivedFrom
}

// isLost reports whether a shard that has left the source had keys that it did not hand over. Key counts alone cannot show that,
// because clients refill the slots. They do show a shard that was drained after an empty restart.
func (e gapEvidence) isLost(shard *cut.Shard) bool {
	owned := shard.Layout.Owned.Set
	notMoved := owned
	notMoved.Subtract(new(e.receivedFrom(shard.ID)))
	all := archive.RangesOf(&owned)
	return keysIn(archive.RangesOf(&notMoved), e.standbyKeys) > 0 || 2*keysIn(all, e.baseKeys) < keysIn(all, e.standbyKeys)
}

// findLostShard describes a shard that the source has lost in a gap after the object applied, or returns "". gap is the last Start.
func findLostShard(ctx context.Context, header func(context.Context, int64) (archive.Header, error), applied, gap int64, evidence gapEvidence) (loss string, _ error) {
	for gap > applied {
		after, err := header(ctx, gap)
		var before archive.Header
		if err == nil {
			before, err = header(ctx, gap-1)
		}
		if errors.As(err, new(*archive.ObjectError)) { // retention may have deleted the only other copy of the shard
			return "the log no longer shows whether the active cluster has lost a shard: " + err.Error(), nil
		} else if err != nil {
			return "", err
		}
		if loss, err := describeDeparture(&before, &after, evidence); loss != "" || err != nil {
			return loss, err
		}
		gap = before.Start
	}
	return "", nil
}

// describeDeparture names a lost shard that only the object before a gap has.
func describeDeparture(before, after *archive.Header, evidence gapEvidence) (loss string, _ error) {
	if before.Generation != after.Generation || before.Position == nil { // after a promotion, the shards are another cluster's
		return "", nil
	}
	var from, to feed.Position
	if err := cmp.Or(json.Unmarshal(before.Position, &from), json.Unmarshal(after.Position, &to)); err != nil {
		return "", fmt.Errorf("reading the positions at gap %d: %w", after.Seq, err)
	}
	for _, shard := range from.Shards {
		remains := slices.ContainsFunc(to.Shards, func(s *cut.Shard) bool { return s.ID == shard.ID })
		if !remains && evidence.isLost(shard) {
			return "the active cluster has lost the shard with slots " + shard.Layout.Owned.Brief(), nil
		}
	}
	return "", nil
}

// findEmptiedShard describes a shard that has too few keys in a base after the object applied, or returns "".
func findEmptiedShard(ctx context.Context, log archive.Log, applied int64, keys *[slot.Count]int64) (loss string, _ error) {
	bases, err := log.Bases(ctx)
	if err != nil {
		return "", err
	}
	for _, b := range slices.Backward(bases) {
		if b.Err != nil || b.Seq <= applied {
			continue
		}
		a, err := archive.Open(ctx, b.At)
		if err != nil {
			return "", err
		}
		if err := checkKeyCounts(a.Shards, keys); err != nil {
			return "the active cluster may have restarted empty: " + err.Error(), nil
		}
	}
	return "", nil
}

func keysIn(ranges archive.Ranges, keys *[slot.Count]int64) (sum int64) {
	for _, r := range ranges {
		for _, n := range keys[r[0] : r[1]+1] {
			sum += n
		}
	}
	return sum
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
		if have := keysIn(shard.Slots, keys); 2*shard.Keys < have {
			return fmt.Errorf("a newer base has %d keys of %s, and the standby has %d", shard.Keys, shard.Addr, have)
		}
	}
	return nil
}
