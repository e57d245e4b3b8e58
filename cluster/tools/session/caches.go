package session

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// FlushEffect accompanies each advice to use --flush.
const FlushEffect = "--flush deletes the keys of all databases, including queues and sessions, and all function libraries and search indexes."

// ErrUnmeasured means that a node's release or the user's permissions do not allow measuring its protected keys.
var ErrUnmeasured = errors.New("the node does not report the size of its protected keys")

// Caches returns CacheDatabases as a set.
func (v Vitals) Caches() (set store.DatabaseSet) {
	for word := range strings.FieldsSeq(v.CacheDatabases()) {
		if db, err := strconv.Atoi(word); err == nil && db >= 0 && db < store.MaxDatabases {
			set = set.With(db)
		}
	}
	return set
}

// SameCaches reports whether all nodes have cache databases, and the same ones.
func SameCaches(nodes ...Vitals) bool {
	for _, n := range nodes {
		if n.CacheDatabases() == "" || n.CacheDatabases() != nodes[0].CacheDatabases() {
			return false
		}
	}
	return true
}

// protectedBytes is the metric that the option PROTECTED adds to CLUSTER SLOT-STATS.
const protectedBytes = "protected-bytes"

func (r *Remote) protectedKeyBytes(ctx context.Context, slots *slot.Set) (*manage.SlotLoads, error) {
	sizes := new(manage.SlotLoads)
	_, err := r.SlotStats(ctx, slots, sizes, protectedBytes, StatsSlots, "PROTECTED")
	if code := ErrorCode(err); code == "ERR" || code == resp.NoPerm {
		return nil, ErrUnmeasured
	}
	return sizes, err
}

// ProtectedSizes is SlotSizes for the keys outside the cache databases. It can return ErrUnmeasured.
func (r *Remote) ProtectedSizes(ctx context.Context, info Vitals, slots *slot.Set) (*manage.SlotLoads, error) {
	sizes, err := r.protectedKeyBytes(ctx, slots)
	if err != nil || info.Caches().Has(0) { // only database 0 has indexes
		return sizes, err
	}
	search, err := r.Info(ctx, "INFO", "search")
	indexes := float64(Vitals(search).Number("search_used_memory_indexes"))
	if indexes == 0 {
		return sizes, err
	}
	all := slot.SetOf(slot.Range{Last: slot.Count - 1})
	if sizes, err = r.protectedKeyBytes(ctx, &all); err != nil {
		return nil, err
	}
	growth := 1 + indexes/max(sizes.Sum(&all), 1)
	for s := range slots.All {
		sizes[s] *= growth
	}
	return sizes, nil
}

// MeasuredMemory is info.Memory for a node with cache databases, with their true size instead of the node's estimate. With
// ErrUnmeasured, it returns the estimate.
func (r *Remote) MeasuredMemory(ctx context.Context, info Vitals) (capacity.Node, error) {
	all := slot.SetOf(slot.Range{Last: slot.Count - 1})
	sizes, err := r.protectedKeyBytes(ctx, &all)
	if err != nil {
		return info.Memory(), err
	}
	dataset := info.Number("used_memory_dataset")
	if info.Caches().Has(0) { // the indexes shrink with their keys
		dataset = info.DataBytes()
	}
	return info.Memory().WithProtected(dataset, int64(sizes.Sum(&all))), nil
}
