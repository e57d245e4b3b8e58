package reconcile

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// slotsPerRequest is how many slots one CLUSTER SLOT-STATS covers.
const slotsPerRequest = 64

// measureTimeout limits one such request, which visits every protected key of its slots.
const measureTimeout = time.Minute

// errCachesStay means that a step must not evict from the cache databases of its destinations.
var errCachesStay = errors.New("the destinations do not share this node's cache databases")

// fitProtected is fit for a step whose slots do not fit without eviction. It returns errCachesStay unless all nodes of the
// destinations have this node's cache databases, and their primaries can measure the other keys.
func (r *Reconciler) fitProtected(ctx context.Context, s *shape.Step, shards []shardMemory, size func(slot.Slot) int64, compresses bool) (*shape.Step, error) {
	list := r.deps.Local().Caches
	room, jobBytes := make([]int64, len(shards)), int64(math.MaxInt64)
	for i, shard := range shards {
		primary := capacity.Node{Max: health.ParseReport(shard[0].info).MaxMemory}
		if list == "" || primary.Max == 0 || !shard.allHave("maxmemory_cache_databases", list) {
			return s, errCachesStay
		}
		protected, err := r.readProtectedBytes(ctx, s.Destinations[i].Primary)
		if isRefusal(err) {
			return s, errCachesStay
		} else if err != nil {
			return s, fmt.Errorf("measuring the keys of node %s: %w", s.Destinations[i].Primary.ID.Short(), err)
		}
		dataset, _ := strconv.ParseInt(shard[0].info["used_memory_dataset"], 10, 64) // a missing field is 0
		room[i] = shard.room(primary.WithProtected(dataset, protected).Evictable)
		jobBytes = min(jobBytes, primary.JobBytes())
	}
	protected, err := r.deps.PinnedBytes(ctx, new(slot.SetOf(s.Actor.Ranges...)), compresses)
	if err != nil {
		return s, err
	}
	return s.FitProtected(capacity.Sizes{Total: size, Protected: func(x slot.Slot) int64 { return protected[x] }}, room, jobBytes)
}

// isRefusal reports whether a node does not know a command, or denies it to this node.
func isRefusal(err error) bool {
	reply, ok := errors.AsType[resp.Error](err)
	return ok && (reply.Code() == resp.NoPerm || reply.Code() == "ERR")
}

// readProtectedBytes returns the memory of a primary's keys outside its cache databases.
func (r *Reconciler) readProtectedBytes(ctx context.Context, n *topology.Node) (bytes int64, _ error) {
	dialing, cancel := context.WithTimeout(ctx, peers.DefaultTimeout)
	defer cancel()
	c, err := r.deps.Dial(dialing, n)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	for first := 0; first < slot.Count; first += slotsPerRequest {
		request, cancel := context.WithTimeout(ctx, measureTimeout)
		reply, err := c.DoContext(request, "CLUSTER", "SLOT-STATS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(first+slotsPerRequest-1), "PROTECTED")
		cancel()
		if err != nil {
			return 0, err
		}
		for _, row := range reply.Elems {
			if len(row.Elems) == 2 {
				size, _ := row.Elems[1].Get("protected-bytes")
				bytes += size.Int
			}
		}
		if err := reply.Err(); err != nil {
			return 0, err
		}
	}
	return bytes, nil
}
