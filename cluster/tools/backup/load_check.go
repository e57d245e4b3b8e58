package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// LoadOptions relax the safeguards of a restore or an import.
type LoadOptions struct {
	AllowPartial   bool   // accept data that lacks some slots
	IgnoreCapacity bool   // load the data even if it appears not to fit under maxmemory
	NoUndo         bool   // take no copy of the keys that the command deletes or overwrites, and do not roll back
	UndoDir        string // where to keep that copy; "" means the first writable one of TMPDIR, /var/tmp and the working directory

	standby bool // the keys arrive in batches, which a read-only cluster accepts
}

// LoadCheck checks that a cluster can take the keys of a restore or an import. It changes nothing.
type LoadCheck struct {
	LoadOptions
	Sizes      *manage.SlotLoads  // the memory that the keys need
	savings    *manage.SlotLoads  // the part of sizes that value-compression saves, or nil
	largest    *[slot.Count]int64 // see archive.Contents.SlotLargest; may be nil
	Unsaved    slot.Set           // the slots that the data does not cover
	Flush      bool
	nextMax    int64  // the maxmemory that takes effect after the load, or 0
	advice     string // added to the advice for a memory shortage
	compressed bool   // the source of the data had value-compression on
	// overwritten, if set, returns for each primary the memory of the keys that the load replaces.
	overwritten func(context.Context, *session.Cluster) ([]int64, error)
	// overdrawing is the backup if its load uses an overdraft.
	overdrawing *archive.Contents
	replays     bool // a log follows the keys; see beginReplay
	// protected, if set, returns the check for the keys that a primary's cache databases cannot evict, or nil if that primary must not evict.
	protected func(caches store.DatabaseSet) (*LoadCheck, error)

	overwrittenBytes []int64 // the result of overwritten, once Run has needed it
}

func (l *LoadCheck) Run(ctx context.Context, c *session.Cluster) (warnings []string, err error) {
	nodes, rs := c.Primaries()
	for i, r := range rs {
		info, err := r.ReadInfo(ctx)
		if err != nil {
			return nil, err
		}
		if _, keys := session.Keyspace(info); keys > 0 && !l.standby {
			if err := l.checkDeletion(ctx, r, nodes[i].Slots); err != nil {
				return nil, err
			}
		}
		t := loadTarget{index: i, node: nodes[i], Remote: r, info: info, memory: info.Memory()}
		t.compresses, t.replicaAdvice = c.ShardCompresses(ctx, nodes[i].ID, info)
		if l.nextMax > 0 && (t.memory.Max == 0 || l.nextMax < t.memory.Max) {
			t.memory.Max = l.nextMax
			warnings = append(warnings, fmt.Sprintf("the maxmemory of %s drops to %s after the load; evictions from then on are not counted", r.Addr, session.Megabytes(l.nextMax)))
		}
		more, err := l.checkMemory(ctx, c, t)
		if errors.Is(err, errUnchecked) {
			return append(warnings, more...), nil
		} else if err != nil {
			return nil, err
		}
		warnings = append(warnings, more...)
	}
	return warnings, nil
}

// errUnchecked ends a check that the user's permissions do not allow.
var errUnchecked = errors.New("the memory is not checked")

// loadTarget is one primary in a check.
type loadTarget struct {
	*session.Remote
	index         int // in session.Cluster.Primaries
	node          *nodelist.Node
	info          session.Vitals
	memory        capacity.Node
	compresses    bool
	replicaAdvice string
	evictsCaches  bool // the check covers only protected keys, which may displace the cache databases
}

func (t loadTarget) room() int64 {
	if t.evictsCaches {
		return max(t.memory.Free(), t.memory.Room())
	}
	return t.memory.Free()
}

// need returns the memory of the keys that t receives.
func (l *LoadCheck) need(t loadTarget) int64 {
	need := int64(l.Sizes.Sum(&t.node.Slots))
	if l.savings != nil && t.compresses {
		need -= int64(l.savings.Sum(&t.node.Slots))
	}
	return need
}

// largestKey returns the stored size of the largest key that t receives, or 0 if that is unknown.
func (l *LoadCheck) largestKey(t loadTarget) (size int64) {
	if l.largest == nil {
		return 0
	}
	for at := range t.node.Slots.All {
		size = max(size, l.largest[at])
	}
	return size
}

func (l *LoadCheck) checkMemory(ctx context.Context, c *session.Cluster, t loadTarget) (warnings []string, err error) {
	need := l.need(t)
	if l.standby {
		t.memory.Max = capacity.StandbyLimit(t.memory.Max)
	}
	t.memory.Used += t.info.BacklogGrowth(need)
	if l.Flush {
		t.memory.Used -= t.info.DataBytes()
	}
	if need == 0 || need <= t.room() {
		return nil, nil
	}
	var protected *LoadCheck
	exceedsOverdraft := l.replays && need > t.room()+max(t.memory.Max/overdraftShare, minReplayOverdraft)
	if l.protected != nil && !exceedsOverdraft {
		if protected, err = l.protected(t.info.Caches()); err != nil {
			return nil, err
		}
	}
	if protected == nil {
		return l.checkShortage(ctx, c, t)
	}
	t.evictsCaches, t.memory.Evictable = true, 0
	if !l.Flush {
		measured, err := t.MeasuredMemory(ctx, t.info)
		if err != nil && !errors.Is(err, session.ErrUnmeasured) {
			return nil, err
		}
		t.memory.Evictable = measured.Evictable
	}
	warnings, err = protected.checkShortage(ctx, c, t)
	if l.replays {
		return append(warnings, t.Addr+" may exceed maxmemory until the restore ends, and then evicts from its cache databases"), err
	}
	return append(warnings, t.Addr+" will evict keys from its cache databases to make room"), err
}

// checkShortage checks a primary whose free memory may not suffice.
func (l *LoadCheck) checkShortage(ctx context.Context, c *session.Cluster, t loadTarget) (warnings []string, err error) {
	need := l.need(t)
	if need == 0 || need <= t.room() {
		return nil, nil
	}
	hasCaches := !t.info.Caches().Empty()
	if l.overdrawing != nil && (t.evictsCaches || !t.info.Evicts()) && need <= t.room()+overdraftRoom(ctx, t.Remote, t.info, l.overdrawing) {
		return []string{fmt.Sprintf("the keys fill the maxmemory of %s, so it may refuse writes after the restore", t.Addr)}, nil
	}
	if l.overwritten != nil && l.overwrittenBytes == nil {
		if l.overwrittenBytes, err = l.overwritten(ctx, c); session.ErrorCode(err) == resp.NoPerm {
			return []string{fmt.Sprintf("the keys fit under the maxmemory of %s only if they replace others, which is not checked: %v", t.Addr, err)}, errUnchecked
		} else if err != nil {
			return nil, err
		}
	}
	// The node holds a request beside the value that it replaces, and counts it up to a quarter of maxmemory.
	requestsFit := !t.evictsCaches || min(l.largestKey(t), t.memory.Max/4) <= t.memory.Free()+t.memory.Evictable
	if l.overwrittenBytes != nil && requestsFit {
		t.memory.Used -= l.overwrittenBytes[t.index]
	}
	if need <= t.room() {
		return nil, nil
	}
	advice := capacityAdvice
	switch {
	case l.compressed && !t.compresses:
		advice = compressionAdvice
	case t.evictsCaches:
		advice = protectedAdvice
	case l.replays && hasCaches:
		advice = replayAdvice
	}
	err = session.Shortage(t.Addr, need, t.room(), advice+t.replicaAdvice+l.advice)
	if !l.IgnoreCapacity {
		return nil, err
	}
	return []string{err.Error()}, nil
}

// checkDeletion checks a primary that has keys to lose.
func (l *LoadCheck) checkDeletion(ctx context.Context, r *session.Remote, owned slot.Set) error {
	covered := owned
	covered.Subtract(&l.Unsaved)
	lost := owned
	lost.Subtract(&covered)
	if !l.Flush || l.AllowPartial || lost.Empty() {
		return nil
	}
	if contents, err := r.ContentsOf(ctx, &lost); err == nil && len(contents) == 0 {
		return nil
	}
	return session.Errorf("Nothing was changed. "+partialAdvice, "--flush would delete the keys of %s in slots %s, which the new data does not cover", r.Addr, lost.Brief())
}

const (
	partialAdvice  = "If the other slots are all that you need, add --allow-partial."
	capacityAdvice = "Raise maxmemory or add shards; the backup of a full cluster needs a little more than that cluster had. " +
		"If the estimate is wrong, or to restore a cache that may evict, add --ignore-capacity."
	protectedAdvice = "Those figures cover only the keys outside the cache databases and blessed keys, and assume that the caches are evicted. " +
		"Raise maxmemory or add shards. If the estimate is wrong, add --ignore-capacity."
	replayAdvice      = "A node cannot evict while it replays a log, so the cache databases must fit too. Raise maxmemory for the restore."
	compressionAdvice = "The source compressed its values. First run CONFIG SET value-compression yes on the endpoint, or on every node."
)
