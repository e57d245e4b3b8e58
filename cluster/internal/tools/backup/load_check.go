package backup

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/internal/membership/capacity"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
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
	Sizes      *manage.SlotLoads // the memory that the keys need
	savings    *manage.SlotLoads // the part of sizes that value-compression saves, or nil
	Unsaved    slot.Set          // the slots that the data does not cover
	Flush      bool
	nextMax    int64  // the maxmemory that takes effect after the load, or 0
	advice     string // added to the advice for a memory shortage
	compressed bool   // the source of the data had value-compression on
	// overwritten, if set, returns for each primary the memory of the keys that the load replaces.
	overwritten func(context.Context, *session.Cluster) ([]int64, error)
	// overdrawing is the backup if its load uses an overdraft.
	overdrawing *archive.Contents
}

func (l *LoadCheck) Run(ctx context.Context, c *session.Cluster) (warnings []string, err error) {
	nodes, rs := c.Primaries()
	var overwritten []int64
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
		memory, need := info.Memory(), int64(l.Sizes.Sum(&nodes[i].Slots))
		compresses, replicaAdvice := c.ShardCompresses(ctx, nodes[i].ID, info)
		if l.savings != nil && compresses {
			need -= int64(l.savings.Sum(&nodes[i].Slots))
		}
		if l.nextMax > 0 && (memory.Max == 0 || l.nextMax < memory.Max) {
			memory.Max = l.nextMax
			warnings = append(warnings, fmt.Sprintf("the maxmemory of %s drops to %s after the load; evictions from then on are not counted", r.Addr, session.Megabytes(l.nextMax)))
		}
		if l.standby {
			memory.Max = capacity.StandbyLimit(memory.Max)
		}
		memory.Used += info.BacklogGrowth(need)
		if l.Flush {
			memory.Used -= info.DataBytes()
		}
		if need == 0 || need <= memory.Free() {
			continue
		}
		if l.overdrawing != nil && need <= memory.Free()+overdraftRoom(ctx, r, info, l.overdrawing) {
			warnings = append(warnings, fmt.Sprintf("the keys fill the maxmemory of %s, so it may refuse writes after the restore", r.Addr))
			continue
		}
		if l.overwritten != nil && overwritten == nil {
			if overwritten, err = l.overwritten(ctx, c); session.ErrorCode(err) == resp.NoPerm {
				return append(warnings, fmt.Sprintf("the keys fit under the maxmemory of %s only if they replace others, which is not checked: %v", r.Addr, err)), nil
			} else if err != nil {
				return nil, err
			}
		}
		if overwritten != nil {
			memory.Used -= overwritten[i]
		}
		if need > memory.Free() {
			advice := capacityAdvice
			if l.compressed && !compresses {
				advice = compressionAdvice
			}
			err := session.Shortage(r.Addr, need, memory.Free(), advice+replicaAdvice+l.advice)
			if !l.IgnoreCapacity {
				return nil, err
			}
			warnings = append(warnings, err.Error())
		}
	}
	return warnings, nil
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
	compressionAdvice = "The source compressed its values. First run CONFIG SET value-compression yes on the endpoint, or on every node."
)
