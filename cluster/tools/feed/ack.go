package feed

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// ackInterval is how often the last acknowledgement is repeated, for new primaries.
const ackInterval = time.Second

type ack struct {
	stored  Position
	through Tick
}

// acker reports the archive's progress to all primaries, and measures their clocks with the replies.
type acker struct {
	source *source
	wake   chan struct{} // capacity 1
	last   atomic.Pointer[ack]
	skewed atomic.Bool // the primaries have been told of a skew beyond cut.MaxSkew

	// Owned by run.
	remotes map[string]*session.Remote // by shard
	skewMs  int64
}

func (a *acker) set(stored Position, through Tick) {
	a.last.Store(&ack{stored, through})
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

func (a *acker) run() {
	a.remotes = map[string]*session.Remote{}
	defer a.connect(nil)
	for {
		select {
		case <-a.source.lifetime.Done():
			return
		case <-a.wake:
		case <-time.After(ackInterval):
		}
		if last := a.last.Load(); last != nil {
			a.send(last)
		}
	}
}

// connect keeps one client for each primary.
func (a *acker) connect(primaries map[string]string) {
	for shard, r := range a.remotes {
		if primaries[shard] == "" {
			r.Disconnect()
			delete(a.remotes, shard)
		}
	}
	for shard, addr := range primaries {
		if addr != "" && a.remotes[shard] == nil {
			a.remotes[shard] = a.source.cluster.remote()
		}
	}
}

func (a *acker) send(last *ack) {
	s := a.source
	primaries, waiting := s.lookup.Load().primaries, s.describeWait()
	a.connect(primaries)
	shards := slices.Collect(maps.Keys(a.remotes))
	clocks := make([]*clockRange, len(shards))
	_ = parallel(len(shards), func(i int) error { // the next round repeats a failed request
		at, sent := cmp.Or(last.stored.Shard(shards[i]), new(cut.Shard)), time.Now().UnixMilli()
		var vacantAt int64
		if at.Retired != 0 {
			vacantAt = int64(at.Layout.Version)
		}
		reply, err := caller(a.remotes[shards[i]], primaries[shards[i]], queryTimeout)(s.lifetime,
			"CLUSTER", "ARCHIVE", "ACK", s.archive, at.History, decimal(at.Offset), decimal(last.through), decimal(a.skewMs), decimal(vacantAt), waiting)
		if err == nil {
			clocks[i] = &clockRange{reply.Int - time.Now().UnixMilli(), reply.Int - sent}
		}
		return err
	})
	a.skewed.Store(a.skewMs > int64(cut.MaxSkew)*cut.TickLength.Milliseconds())
	a.skewMs = skew(clocks)
}

// clockRange bounds how many milliseconds a node's clock is ahead of ours.
type clockRange struct{ least, most int64 }

// skew returns the difference between the clocks that network delay cannot explain. It ignores nil.
func skew(clocks []*clockRange) int64 {
	var fastest, slowest int64 = math.MinInt64, math.MaxInt64
	for _, c := range clocks {
		if c != nil {
			fastest, slowest = max(fastest, c.least), min(slowest, c.most)
		}
	}
	return max(fastest, slowest) - slowest
}
