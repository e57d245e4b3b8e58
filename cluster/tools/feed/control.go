package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// controlTimeout bounds each operation in this file. It allows for a failover.
const controlTimeout = time.Minute

// retry repeats attempt with the current members until it succeeds or a node refuses it.
func retry(ctx context.Context, c Cluster, attempt func(context.Context, *directory, *members) error) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	d := &directory{remote: c.remote(), seeds: c.Seeds}
	defer d.remote.Disconnect()
	for last := error(nil); ; {
		m, err := d.lookup(ctx)
		if err == nil {
			err = attempt(ctx, d, m)
		}
		if _, gap := errors.AsType[*GapError](err); err == nil || gap || session.Rejected(err) {
			return err
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if !sleep.For(ctx, retryInterval) {
			return fmt.Errorf("%w: %w", ctx.Err(), last)
		}
	}
}

// parallel calls f for 0 to n-1 at once, and returns the first error.
func parallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// Register makes the nodes stamp and retain their journals for the archive id. It fails if the cluster has another archive.
func Register(ctx context.Context, c Cluster, id string) error { return change(ctx, c, "REGISTER", id) }

// Unregister ends Register. No position can be continued afterwards.
func Unregister(ctx context.Context, c Cluster, id string) error {
	return change(ctx, c, "UNREGISTER", id)
}

func change(ctx context.Context, c Cluster, action, id string) error {
	return retry(ctx, c, func(ctx context.Context, d *directory, m *members) error {
		_, err := caller(d.remote, m.entry, controlTimeout)(ctx, "CLUSTER", "ARCHIVE", action, id)
		return err
	})
}

// Primary is one shard of a Cut.
type Primary struct {
	Call func(ctx context.Context, argv ...string) (resp.Value, error)
	At   follow.Position // of the shard's snapshot; zero for the end of its journal
}

// Cut ends a tick on all primaries at their given positions. It fails if one has written since, has a prepared transaction, or is
// handing off slots. The result is valid once Confirm succeeds.
func Cut(ctx context.Context, primaries []Primary) (Position, error) {
	return cutAt(ctx, primaries, slices.Max)
}

// cutAt is Cut at the tick that choose picks from those of the primaries that have slots.
func cutAt(ctx context.Context, primaries []Primary, choose func([]Tick) Tick) (Position, error) {
	status := make([]*cut.Status, len(primaries))
	err := parallel(len(primaries), func(i int) (err error) {
		status[i], err = query[cut.Status](ctx, primaries[i].Call, "STATUS")
		return err
	})
	if err != nil {
		return Position{}, err
	}
	pos, assigned := Position{Shards: make([]*cut.Shard, len(primaries))}, 0
	var ticks []Tick
	for _, s := range status {
		if s.Slots > 0 {
			ticks, pos.Archive, assigned = append(ticks, s.Tick), s.Archive, max(assigned, s.Assigned)
		}
	}
	if len(ticks) > 0 {
		pos.Tick = choose(ticks)
	}
	err = parallel(len(primaries), func(i int) (err error) {
		at := cmp.Or(primaries[i].At, follow.Position{History: status[i].End.History, Offset: status[i].End.Offset})
		if status[i].Slots > 0 {
			pos.Shards[i], err = query[cut.Shard](ctx, primaries[i].Call, "CUT", pos.Archive, at.History, decimal(at.Offset), decimal(pos.Tick))
		}
		return err
	})
	pos.Shards = slices.DeleteFunc(pos.Shards, func(s *cut.Shard) bool { return s == nil })
	if err = cmp.Or(err, pos.Validate()); err != nil {
		return Position{}, err
	}
	var owned slot.Set
	claims := 0
	for _, s := range pos.Shards {
		owned.Union(&s.Layout.Owned.Set)
		claims += s.Layout.Owned.Len()
	}
	if claims != assigned || owned.Len() != assigned {
		return Position{}, errors.New("the primaries do not agree on the owners of the slots")
	}
	return pos, nil
}

func decimal[T ~int | ~int64](n T) string { return strconv.FormatInt(int64(n), 10) }

// Confirm waits until the result of Cut survives a failover. A GapError means that one has undone it.
func Confirm(ctx context.Context, c Cluster, pos Position) error {
	return retry(ctx, c, func(ctx context.Context, _ *directory, m *members) error { return confirm(ctx, c, m, pos) })
}

func confirm(ctx context.Context, c Cluster, m *members, pos Position) error {
	return parallel(len(pos.Shards), func(i int) error {
		s, r := pos.Shards[i], c.remote()
		defer r.Disconnect()
		_, err := readChunk(ctx, caller(r, m.primaries[s.ID], 2*queryTimeout), pos.Archive, s.ID, s.Cursor, 0)
		return err
	})
}

// FinalCut returns a confirmed cut with all writes of a cluster that has stopped writing.
func FinalCut(ctx context.Context, c Cluster) (Position, error) {
	return confirmedCut(ctx, c, slices.Max)
}

// FirstCut returns a confirmed cut before the next write of a cluster that has stopped writing. Unlike FinalCut, it succeeds if the
// clocks of the primaries are far apart, because its tick need not cover the earlier writes.
func FirstCut(ctx context.Context, c Cluster) (Position, error) {
	return confirmedCut(ctx, c, func(ticks []Tick) Tick {
		earliest, latest := slices.Min(ticks), slices.Max(ticks)
		if latest-earliest >= cut.MaxSkew {
			return earliest // a primary refuses a tick that is so far ahead of its clock
		}
		return latest
	})
}

func confirmedCut(ctx context.Context, c Cluster, choose func([]Tick) Tick) (pos Position, err error) {
	err = retry(ctx, c, func(ctx context.Context, _ *directory, m *members) (err error) {
		var primaries []Primary
		for _, addr := range m.owners {
			r := c.remote()
			defer r.Disconnect()
			primaries = append(primaries, Primary{Call: caller(r, addr, queryTimeout)})
		}
		if pos, err = cutAt(ctx, primaries, choose); err == nil {
			err = confirm(ctx, c, m, pos)
		}
		if gap, undone := errors.AsType[*GapError](err); undone {
			return errors.New(gap.Reason) // the next attempt makes a new cut
		}
		return err
	})
	return pos, err
}
