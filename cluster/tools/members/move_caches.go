package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// This file plans and checks moves between nodes with the same cache databases. Only the protected keys have to fit, because the
// target evicts from its caches. For any other nodes, its functions return session.ErrUnmeasured.

// incomingBatch is a batch that has yet to start.
type incomingBatch struct {
	index int
	*manage.Transfers
	source session.Vitals
	sizes  *manage.SlotLoads // on the target
	growth float64           // the factor by which the keys are larger there than on the source
}

// checkProtectedRoom is checkRoom for a target, whose INFO is info, that has to evict.
func (o MoveOptions) checkProtectedRoom(ctx context.Context, c *session.Cluster, target *session.Remote, info session.Vitals, batches []incomingBatch, check *moveCheck) error {
	differs := func(b incomingBatch) bool { return !session.SameCaches(info, b.source) }
	if len(batches) == 0 || slices.ContainsFunc(batches, differs) {
		return session.ErrUnmeasured
	}
	memory, err := target.MeasuredMemory(ctx, info)
	if err != nil {
		return err
	}
	var total, kept, need int64
	var cacheAdvice string // for the batch that needs the most room
	jobs := map[int][]slot.Set{}
	for _, b := range batches {
		protected, err := c.Remotes[b.From].ProtectedSizes(ctx, b.source, &b.Slots)
		if err != nil {
			return err
		}
		sizes := capacity.Sizes{
			Total:     func(s slot.Slot) int64 { return int64(b.sizes[s]) },
			Protected: func(s slot.Slot) int64 { return int64(protected[s] * b.growth) },
		}
		parts, peak := sizes.Jobs(&b.Slots, memory.JobBytes())
		if kept+peak > need {
			cacheAdvice = cmp.Or(sizes.CacheAdvice(&b.Slots, memory.JobBytes()), cacheAdvice)
		}
		jobs[b.index], need = parts, max(need, kept+peak)
		kept += capacity.Bytes(&b.Slots, sizes.Protected)
		total += capacity.Bytes(&b.Slots, sizes.Total)
	}
	memory.Used += info.BacklogGrowth(total)
	if room := max(memory.Room(), memory.MigrationRoom()); need > room {
		err := session.Shortage(target.Addr, need, room, "That room includes its cache databases. Raise its maxmemory, or move fewer slots to it.")
		if kept <= room && cacheAdvice != "" {
			err = session.Shortage(target.Addr, need, room, "The protected keys fit, but "+cacheAdvice+", or raise the target's maxmemory.")
		}
		if !o.IgnoreCapacity {
			return err
		}
		check.warnings = append(check.warnings, err.Error())
	}
	evicted := max(total-max(memory.Free(), 0), 0)
	check.warnings = append(check.warnings, fmt.Sprintf("%s will evict about %s from its cache databases to make room", target.Addr, session.Megabytes(evicted)))
	for i, parts := range jobs {
		check.jobs[i] = parts
	}
	return nil
}

// measureProtected is measureShards for the protected keys.
func measureProtected(ctx context.Context, c *session.Cluster, shards []slotplan.Shard) (size func(slot.Slot) int64, err error) {
	infos := make([]session.Vitals, len(shards))
	for i := range shards {
		if infos[i], err = c.Remotes[shards[i].ID].ReadInfo(ctx); err != nil {
			return nil, err
		}
	}
	if !session.SameCaches(infos...) {
		return nil, session.ErrUnmeasured
	}
	sizes := new(manage.SlotLoads)
	for i := range shards {
		switch shard, r := &shards[i], c.Remotes[shards[i].ID]; {
		case shard.Receives():
			memory, err := r.MeasuredMemory(ctx, infos[i])
			if err != nil {
				return nil, err
			}
			shard.Room = memory.Room() - infos[i].BacklogGrowth(memory.Max)
		case shard.Surplus() > 0:
			measured, err := r.ProtectedSizes(ctx, infos[i], &shard.Slots)
			if err != nil {
				return nil, err
			}
			for s := range shard.Slots.All {
				sizes[s] = measured[s]
			}
		}
	}
	return func(s slot.Slot) int64 { return int64(sizes[s]) }, nil
}

// checkProtectedShrink is checkShrink for the protected keys. infos has the INFO of each primary.
func checkProtectedShrink(ctx context.Context, c *session.Cluster, primaries []nodelist.Node, infos []session.Vitals, shards int) (err error) {
	if !session.SameCaches(infos...) {
		return session.ErrUnmeasured
	}
	memory, protected, total := make([]capacity.Node, len(infos)), make([]int64, len(infos)), int64(0)
	for i, info := range infos {
		if memory[i], err = c.Remotes[primaries[i].ID].MeasuredMemory(ctx, info); err != nil {
			return err
		}
		protected[i] = info.DataBytes() - memory[i].Evictable
		total += protected[i]
	}
	for i, info := range infos {
		need := total/int64(shards) - protected[i]
		if room := memory[i].Room() - info.BacklogGrowth(need); need > max(room, 0) {
			return session.Shortage(primaries[i].Addr(), need, room, "That room includes its cache databases. Raise maxmemory, or keep more shards.")
		}
	}
	return nil
}

// sharesCaches reports whether the target of b may evict from its cache databases during the copy.
func (m *mover) sharesCaches(ctx context.Context, b *manage.Transfers) bool {
	var infos []session.Vitals
	for _, id := range []string{b.From, b.To} {
		r := m.cluster.Remotes[cmp.Or(m.successors[id], id)]
		info, err := r.ReadInfo(ctx)
		if err != nil || info.CacheDatabases() == "" {
			return false
		}
		if _, err := r.ProtectedSizes(ctx, info, &b.Slots); err != nil { // an older release keeps its own limit
			return false
		}
		infos = append(infos, info)
	}
	return session.SameCaches(infos...)
}
