package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// fit measures this node's slots and the room in the destinations of s, and lets the planner choose the slots. A shard has the room
// of its fullest node, because any replica may be promoted.
func (r *Reconciler) fit(ctx context.Context, s *shape.Step) (*shape.Step, error) {
	if len(s.Destinations) == 0 {
		return s, r.admit(ctx, s)
	}
	shards := make([]shardMemory, len(s.Destinations))
	room, caches, compresses := make([]int64, len(shards)), make([]int64, len(shards)), true
	for i, d := range s.Destinations {
		shard, err := r.readShard(ctx, d.Primary)
		if err != nil {
			return s, err
		}
		shards[i], room[i], caches[i] = shard, shard.room(0), health.ParseReport(shard[0].info).CacheMemory
		compresses = compresses && shard.allHave("compression_enabled", "1")
	}
	owned := slot.SetOf(s.Actor.Ranges...)
	bytes, err := r.deps.SlotBytes(ctx, &owned, compresses)
	if err != nil {
		return s, err
	}
	size := func(x slot.Slot) int64 { return bytes[x] }
	if !s.Evacuates() && !s.FitsWithoutEviction(size, room) {
		if fitted, err := r.fitProtected(ctx, s, shards, size, compresses); !errors.Is(err, errCachesStay) {
			return fitted, err
		}
	}
	fitted, refusal := s.Fit(size, room)
	if refusal == nil || !s.Evacuates() {
		return fitted, refusal
	}
	v, local, p := r.deps.View(), r.deps.Local(), r.plan()
	if p == nil || !local.Evicts || !p.Record.HasNoFiles(v, s.Actor.Shard) {
		return s, refusal
	}
	pinned, err := r.deps.PinnedBytes(ctx, &owned, compresses)
	if err != nil {
		return s, err
	}
	return s.FitCache(size, func(x slot.Slot) int64 { return pinned[x] }, room, caches)
}

// shardMemory describes the nodes of a shard. The first is its primary.
type shardMemory []nodeMemory

type nodeMemory struct {
	info map[string]string
	used int64 // with the shard's data
}

func (r *Reconciler) readShard(ctx context.Context, primary *topology.Node) (shard shardMemory, _ error) {
	v, nodes := r.deps.View(), []*topology.Node{primary}
	for k := range v.Nodes {
		if n := &v.Nodes[k]; n.ID != primary.ID && n.Shard == primary.Shard && n.Health == topology.Online && n.Linked {
			nodes = append(nodes, n)
		}
	}
	for _, n := range nodes {
		info, err := r.readInfo(ctx, n)
		if err != nil && n != primary && !n.InSync { // it may still be starting
			continue
		} else if err != nil {
			return nil, fmt.Errorf("reading the memory of node %s: %w", n.ID.Short(), err)
		}
		used := health.ParseReport(info).UsedMemory
		if n != primary && !n.InSync { // it has yet to load the shard, or holds two copies
			used = shard[0].used
		}
		shard = append(shard, nodeMemory{info, used})
	}
	return shard, nil
}

// room returns how many bytes fit into the shard, if it evicts caches bytes.
func (m shardMemory) room(caches int64) int64 {
	room := int64(math.MaxInt64)
	for _, n := range m {
		room = min(room, roomOf(n.info, n.used, caches))
	}
	return room
}

func (m shardMemory) allHave(field, value string) bool {
	return !slices.ContainsFunc(m, func(n nodeMemory) bool { return n.info[field] != value })
}

// admit fails if the step gives this node a shard that exceeds its maxmemory. A replica ignores that limit until it is promoted.
func (r *Reconciler) admit(ctx context.Context, s *shape.Step) error {
	local := r.deps.Local()
	if s.Copies == nil || local.MaxMemory == 0 {
		return nil
	}
	info, err := r.readInfo(ctx, s.Copies)
	if err != nil {
		return fmt.Errorf("reading the memory of node %s: %w", s.Copies.ID.Short(), err)
	}
	var expansion int64
	if !local.Compresses {
		expansion, _ = strconv.ParseInt(info["compression_saved_bytes"], 10, 64) // a missing field is 0
	}
	report := health.ParseReport(info)
	return s.Admit(capacity.Node{Max: local.MaxMemory}, capacity.Node{Max: report.MaxMemory, Used: report.UsedMemory}, max(expansion, 0))
}

// AdmitReplica applies admit to a new node that chooses its own primary. It passes if the primary refuses INFO, because formation
// does not require that command.
func (r *Reconciler) AdmitReplica(ctx context.Context, primary *topology.Node) error {
	v := r.deps.View()
	err := r.admit(ctx, &shape.Step{Actor: &v.Nodes[v.Me], Copies: primary})
	if isRefusal(err) {
		return nil
	}
	return err
}

// roomOf reserves the replication backlog, which the move fills. Without maxmemory, it counts 80% of the node's memory.
func roomOf(info map[string]string, used, caches int64) int64 {
	number := func(field string) int64 {
		n, _ := strconv.ParseInt(info[field], 10, 64) // a missing field is 0
		return n
	}
	report := health.ParseReport(info)
	backlog := number("repl_backlog_active") * max(number("repl_backlog_size")-number("mem_replication_backlog"), 0)
	room := capacity.Node{Max: cmp.Or(report.MaxMemory, report.MemoryLimit/5*4), Used: used, Evictable: caches}.Room()
	return room - min(backlog, room/2) // the backlog grows by no more than the data
}

func (r *Reconciler) readInfo(ctx context.Context, n *topology.Node) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.DefaultTimeout)
	defer cancel()
	c, err := r.deps.Dial(ctx, n)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	reply, err := c.DoContext(ctx, "INFO", "default", "health")
	if err != nil {
		return nil, err
	}
	return resp.ParseInfo(reply.Text()), reply.Err()
}
